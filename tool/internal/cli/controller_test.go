package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/config"
	"skylark/controller"
	"skylark/internal/cmdline"
	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/reactor/mem"
)

// controllerGroup runs real controllers on a network in memory. They are known by their ports.
type controllerGroup struct {
	t       *testing.T
	net     *mem.Network
	client  *client.Client
	running map[int]*controller.Controller
	disks   map[int]*vfs.MemFS
	notes   strings.Builder // the last command's standard error
}

func newControllerGroup(t *testing.T) *controllerGroup {
	g := &controllerGroup{t: t, net: mem.NewNetwork(), running: map[int]*controller.Controller{}, disks: map[int]*vfs.MemFS{}}
	g.client = client.New(client.Options{Dialer: g})
	t.Cleanup(func() {
		for port := range g.running {
			g.stop(port)
		}
		require.NoError(t, g.client.Close())
	})
	return g
}

func (g *controllerGroup) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return g.net.Dial(ctx, addr)
}

// expand writes out the host, for which @ stands.
func expand(text string) string { return strings.ReplaceAll(text, "@", "127.0.0.1:") }

func (g *controllerGroup) start(id string, port int, others string) {
	if g.disks[port] == nil {
		g.disks[port] = vfs.NewMem()
	}
	set := config.NewControllerSet()
	set.Override("bindAddress", "127.0.0.1")
	set.Override("controllerDLegerGroup", "g")
	set.Override("controllerDLegerSelfId", id)
	set.Override("controllerDLegerPeers", expand(fmt.Sprintf("%s-@%d;%s", id, port, others)))
	c, err := controller.New(controller.Options{Config: set, FS: g.disks[port], Dialer: g,
		Log:       slog.New(slog.NewTextHandler(g.t.Output(), nil)),
		NewEngine: func(o reactor.Options) reactor.Engine { return mem.NewOn(g.net, o) }})
	require.NoError(g.t, err)
	require.NoError(g.t, c.Start())
	g.running[port] = c
}

func (g *controllerGroup) stop(port int) {
	require.NoError(g.t, g.running[port].Close(context.Background()))
	delete(g.running, port)
}

func (g *controllerGroup) admin(line string) (string, error) {
	var out strings.Builder
	g.notes.Reset()
	top := newAdmin(&runner{term: Terminal{Out: &out, Err: &g.notes}, dialer: g})
	err := cmdline.Call(g.t.Context(), top, strings.Fields("controller "+expand(line)), &out, io.Discard, errors.New("usage"))
	return out.String(), err
}

func (g *controllerGroup) expect(line string, voters, learners int) {
	g.t.Helper()
	out, err := g.admin(line)
	require.NoError(g.t, err)
	require.Equal(g.t, []int{voters, learners}, []int{strings.Count(out, "voter"), strings.Count(out, "learner")}, out)
}

func (g *controllerGroup) refused(line, cause string) {
	g.t.Helper()
	_, err := g.admin(line)
	require.ErrorContains(g.t, err, cause)
}

func TestControllerMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newControllerGroup(t)
		g.start("a", 1, "")
		g.start("b", 2, "a-@1")
		g.expect("add -a @1 --id b --addr @2", 2, 0)
		g.expect("add -a @2 --id c --addr @3", 2, 1)
		g.start("c", 3, "a-@1;b-@2")
		g.expect("add -a @2 --id c --addr @3", 3, 0)

		g.stop(1) // and loses its disk; its file still lists only itself
		delete(g.disks, 1)
		time.Sleep(time.Minute)
		g.start("a", 1, "")
		g.expect("replace -a @2 --id a", 3, 0)

		g.stop(1) // and misses the replacement of both others
		g.start("d", 4, "b-@2")
		g.expect("add -a @2 --id d --addr @4", 4, 0)
		g.start("b", 5, "d-@4")
		g.expect("replace -a @4 --id b --addr @5", 4, 0)
		g.start("e", 6, "d-@4")
		g.expect("replace -a @4 --id c --new-id e --addr @6", 4, 0)
		g.expect("remove -a @4 --id d", 3, 0)
		g.refused("remove -a @5 --id e --wait 3s", "no majority")
		g.stop(2)
		g.start("a", 1, "")
		g.expect("remove -a @5 --id e", 2, 0)
		g.expect("remove -a @5 --id b", 1, 0)
		g.expect("list -a @9;@1", 1, 0)
		answer, err := g.client.Do(g.t.Context(), expand("@1"), codec.NewRequest(codec.ReqControllerGetMetadataInfo))
		require.NoError(t, err)
		require.Equal(t, expand("a:@1;"), answer.Get("peers"))
	})
}

func TestOnlyAChangeOfMembersAdvisesEditingThePeerLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newControllerGroup(t)
		f := func(line string, voters int, advised bool) {
			g.expect(line, voters, 0)
			require.Equal(t, advised, strings.Contains(g.notes.String(), "controllerDLegerPeers"), line)
		}
		g.start("a", 1, "")
		g.start("b", 2, "a-@1")
		f("add -a @1 --id b --addr @2", 2, true)
		f("add -a @1 --id b --addr @2", 2, false)
		f("replace -a @1 --id b", 2, false)
		f("remove -a @1 --id b", 1, true)
	})
}

func TestControllerCommandErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newControllerGroup(t)
		g.refused("grow", "the commands are add, list, remove, replace")
		g.refused("list", "--controller")
		g.refused("add -a @1 --id b", "--addr")
		g.refused("list -a @1", "no leading controller")
		g.start("a", 1, "")
		g.refused("remove -a @1 --id x", "not a member")
		g.refused("remove -a @1 --id a", "last voter")
		g.refused("add -a @1 --id b --addr @1", "member already")
		g.refused("add -a @1 --id b --addr nowhere", "host:port")
		g.refused("add -a @1 --id b-1 --addr @2", "must not contain")
		out, err := g.admin("list -a @1 --json")
		require.NoError(t, err)
		require.Contains(t, out, `"leader":"a"`)
		same, err := g.admin("-controller @1 list -o json")
		require.NoError(t, err)
		require.Equal(t, out, same)
	})
}

// A script replaces one disk after the other, and relies on the command to wait for each.
func TestReplaceWaitsForTheNewDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newControllerGroup(t)
		ids, others := []string{"a", "b", "c"}, []string{"b-@2;c-@3", "a-@1;c-@3", "a-@1;b-@2"}
		for i, id := range ids {
			g.start(id, i+1, others[i])
		}
		time.Sleep(10 * time.Second)
		for i, id := range ids {
			g.stop(i + 1)
			delete(g.disks, i+1)
			g.start(id, i+1, others[i])
			g.expect("replace -a @1;@2 --id "+id, 3, 0)
		}
	})
}
