package doctor

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/config"
	"skylark/internal/vfs"
	"skylark/skylarktest"
)

func TestFindings(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/checkpoint", nil, 0o600))
	require.NoError(t, os.Chtimes(dir+"/checkpoint", time.Time{}, time.Now().Add(time.Hour)))
	good := skylarktest.Start(t)
	astray := skylarktest.Start(t, skylarktest.WithProperty("brokerName", "astray"),
		skylarktest.WithProperty("advertiseAddr", good.BrokerAddr()))
	c := client.New(client.Options{CallTimeout: time.Minute, ConnectTimeout: time.Minute})
	defer c.Close()
	for setting, want := range map[string]string{
		"brokerIP1=0.0.0.0":                         "fail advertised clients get 0.0.0.0:10911",
		"bindAddress=127.0.0.2":                     "listens only on 127.0.0.2",
		"enableControllerMode=true":                 "can be elected set haAckRule=majority",
		"maxConnections=2147483647":                 "open files the limit is",
		"storePathRootDir=" + dir:                   "in the future",
		"storePathRootDir=" + dir + "/a/b":          "a/b is on",
		"storePathCommitLog=" + dir + "/checkpoint": "fail file system",
		"namesrvAddr=" + good.NamesrvAddr():         `ok broker "broker-a" answers`,
		"namesrvAddr=" + good.BrokerAddr():          "fail name server",
		"namesrvAddr=" + astray.NamesrvAddr():       `leads to "broker-a"`,
	} {
		set := config.NewBrokerSet()
		for _, s := range []string{"storePathRootDir=" + dir, "brokerIP1=127.0.0.1", "namesrvAddr=", setting} {
			key, value, _ := strings.Cut(s, "=")
			set.Override(key, value)
		}
		require.Contains(t, fmt.Sprint(Run(t.Context(), set, c)), want)
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, left, 1)
}

func TestSpace(t *testing.T) {
	for free, want := range map[uint64]Level{50: OK, 20: Warn, 5: Fail} {
		require.Equal(t, want, space("d", vfs.NewDiskUsage(100<<30, free<<30, free<<30), config.DefaultMessageStoreConfig()).Level)
	}
}
