package skylarktest

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/config"
)

type fatalPanics struct{ testing.TB }

func (fatalPanics) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

func TestOnlyTheWarningOfAnUnknownKeyIsFatal(t *testing.T) {
	twice := map[string]string{"deleteWhen": "04"}
	load(t, config.NewBrokerSet(), twice, twice)
	require.PanicsWithValue(t, "skylarktest: skylarktest:1: deleteWhe=04: unknown key; did you mean deleteWhen?", func() {
		load(fatalPanics{t}, config.NewBrokerSet(), nil, map[string]string{"deleteWhe": "04"})
	})
}
