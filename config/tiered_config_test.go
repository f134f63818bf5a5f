package config

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTieredSettings(t *testing.T) {
	const on = "messageStorePlugIn=" + TieredPlugIn + "\n"
	for text, want := range map[string]string{
		"messageStorePlugIn=com.example.Store": "remove the setting",
		on:                                     "want a directory",
		on + "objectStoreEndpoint=127.0.0.1":   "want both",
		on + "tieredStorageLevel=4":            "want DISABLE",
		on + "tieredBackendServiceProvider=com.example.Oss":     "cannot be read",
		"tieredStoreFilePath=/t":                                "messageStorePlugIn is not",
		on + "tieredStorageLevel=0":                             "false [] <nil>",
		on + "tieredStorageLevel=FORCE\ntieredStoreFilePath=/t": "true [] <nil>",
	} {
		set := NewBrokerSet()
		warnings, err := set.Load(mustParse(t, text))
		require.Contains(t, fmt.Sprint(set.Tiered() != nil, warnings, err), want, text)
	}
}
