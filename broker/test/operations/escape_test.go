package operations_test

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/reactor/mem"
)

// startPair starts a SYNC_MASTER and its slave, which replicate on a port and the next.
func (f *fleet) startPair(conf string, port int) (master, slave *Instance) {
	start := func(port int, role string) *Instance {
		s := f.setup
		s.FS, s.Conf, s.Prepare = vfs.NewMem(), s.Conf+conf+"totalReplicas=2\n"+role, func(b *Broker) {
			b.Options.ListenHA = fmt.Sprint("127.0.0.1:", port)
			b.Options.ListenOn = func(addr string) (net.Listener, error) { return s.Network.Listen(addr) }
		}
		return Start(f.T, s)
	}
	master = start(port, "brokerRole=SYNC_MASTER\n")
	slave = start(port+1, fmt.Sprintf("brokerRole=SLAVE\nbrokerId=1\nhaMasterAddress=127.0.0.1:%d\n", port))
	Elapse(10 * time.Second)
	return master, slave
}

// With fixed roles, consumers get each copy at once.
func TestEscapedMessageComesOnceWhileTheOtherBrokersSlaveHangs(t *testing.T) {
	for _, tc := range []struct{ topic, conf string }{{codec.RetryTopic("g"), ""}, {"T", "slaveTimeout=200\n"}, {"T", ""}} {
		t.Run(tc.topic+" "+tc.conf, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.Stop()
				f.b.Stop()
				master, slave := f.startPair("enableSlaveActingMaster=true\nenableRemoteEscape=true\nmessageDelayLevel=1m\n", 3000)
				other, _ := f.startPair(tc.conf+"brokerName=broker-b\ninSyncReplicas=2\n", 3010)
				for _, b := range []*Instance{master, other} {
					b.CreateGroup("g", nil)
					b.CreateTopic(tc.topic, 1, 6)
				}
				master.MustSend(tc.topic, 0, "DELAY\x011", "due")
				Elapse(15 * time.Second)
				master.Stop()
				Elapse(43 * time.Second)
				require.True(f, slave.Self.Acting.Load())
				ha := other.HAAddr().String()
				other.Net.SetHook(func(from, _ netip.AddrPort, _ int) mem.Fate { return mem.Fate{Lost: from.String() == ha} })
				Elapse(time.Minute)
				require.EqualValues(f, 1, other.Store().MaxOffset(tc.topic, 0))
			})
		})
	}
}
