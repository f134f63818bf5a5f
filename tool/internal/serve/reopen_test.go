package serve

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/config"
	"skylark/internal/cmdline"
	"skylark/internal/testkit/freeport"
	"skylark/internal/testkit/testlog"
	"skylark/internal/vfs"
	"skylark/standalone"
)

func TestCopiedStoreReopensUnderItsHostsName(t *testing.T) {
	t.Setenv("GOGC", "100")
	t.Setenv("GOMEMLIMIT", "off")
	set, log, anyPort := config.NewBrokerSet(), slog.New(slog.DiscardHandler), []string{"127.0.0.1:0"}
	host := set.Broker().BrokerName
	small := "brokerIP1=127.0.0.1 mappedFileSizeCommitLog=1048576 timerWheelEnable=false maxHashSlotNum=100 maxIndexNum=400"
	for setting := range strings.FieldsSeq(small + " brokerName=original") {
		key, value, _ := strings.Cut(setting, "=")
		set.Override(key, value)
	}
	original, err := standalone.Start(standalone.Options{Namesrv: config.NewNamesrvSet(), Broker: set, FS: vfs.NewMem(),
		NamesrvListen: anyPort, BrokerListen: anyPort, NewEngine: newEngine(set, log), Log: log})
	require.NoError(t, err)
	defer func() { require.NoError(t, stopNow(original.Close)) }()

	dir := t.TempDir()
	t.Setenv("HOME", dir)
	require.NoError(t, os.Mkdir(filepath.Join(dir, "config"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "config", "storeDefaults"), []byte("brokerName=original\n"), 0o644))
	port, err := freeport.Find(-2, 1, 2)
	require.NoError(t, err)
	args := fmt.Sprintf("broker -n %s %s storePathRootDir=%s bindAddress=127.0.0.1 listenPort=%d haListenPort=%d "+
		"httpListenAddr=127.0.0.1:%d", original.NamesrvAddr(), small, dir, port, port+1, port+2)
	var out testlog.Text
	code := make(chan int, 1)
	go func() {
		code <- cmdline.Main(t.Context(), cmdline.Root(Servers()...), strings.Fields(args), io.Discard, &out)
	}()
	require.Eventually(t, func() bool { return out.Count("The broker["+host+",") == 1 }, 30*time.Second, time.Millisecond,
		"%s", &out)
	require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGTERM))
	require.Zero(t, <-code, "%s", &out)
}
