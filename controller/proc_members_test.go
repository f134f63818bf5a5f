package controller

import (
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"

	"skylark/config"
)

// A member that is accepted fits into the list of peers that the next start reads.
func FuzzMemberChange(f *testing.F) {
	f.Add([]byte(`{"remove":"n0","add":"n1","address":"127.0.0.1:9878"}`))
	f.Add([]byte(`{"add":"n1","address":"a;b:9878"}`))
	f.Add([]byte(`{"add":"n1","address":"a\nb:9878"}`))
	p := &membersProcessor{c: &Controller{o: Options{Config: config.NewControllerSet()}}}
	f.Fuzz(func(t *testing.T, data []byte) {
		if change, err := p.decode(data); err == nil && change.Add != "" {
			require.Equal(t, []string{change.Add + "-" + change.Addr}, strings.FieldsFunc(change.Add+"-"+change.Addr,
				func(r rune) bool { return r == ';' || unicode.IsSpace(r) }))
		}
	})
}
