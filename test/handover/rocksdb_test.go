//go:build interop

package handover

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

// mqadmin runs a command of Java's tool against the life's broker.
func (l *life) mqadmin(t *testing.T, args ...string) {
	t.Helper()
	out, err := javaoracle.Mqadmin(t.Context(), rig.WorkDir(t), l.kind, l.dir.root, args...)
	require.NoError(t, err, out)
}

// migrate runs the commands that `skylark migrate check` lists, and stops the Java broker where it says so.
func (l *life) migrate(t *testing.T) {
	conf := l.dir.skylarkConf(t, l.dir.port)
	var report struct{ Steps []struct{ Commands []string } }
	require.NoError(t, json.Unmarshal([]byte(runTool(t, 1, "migrate", "check", "-json", "-c", conf)), &report))
	var afterStop []string
	for _, s := range report.Steps {
		for _, line := range s.Commands {
			line = strings.NewReplacer("NAMESRV", namesrvAddr(), "BROKER", l.addr).Replace(line)
			switch words := strings.Fields(line); words[0] {
			case "#":
			case "skylark":
				runTool(t, 0, words[1:]...)
			case "mqadmin":
				l.mqadmin(t, words[1:]...)
			default:
				afterStop = append(afterStop, line)
			}
		}
	}
	l.stop(t)
	require.Contains(t, runTool(t, 1, "broker", "-c", conf), "would not be seen")
	for _, line := range slices.Compact(afterStop) {
		require.NoError(t, exec.Command("sh", "-c", line).Run(), line)
	}
	runTool(t, 0, "migrate", "check", "-c", conf)
}

// rocksDB takes over from a Java broker with state in RocksDB. Its first log file expires, and one queue with it.
func (r *relay) rocksDB(java string, props map[string]string) {
	t := r.t
	maps.Copy(r.d.props, props)
	l := r.d.start(t, java)
	w, idle := &writer{t: t, l: l, b: r.b}, queueKey{"HandoverIdle", 0}
	w.tables()
	w.topic(idle.topic, 1, nil)
	for range 3 {
		w.put(&message{queue: idle, body: w.noise(300_000)}, nil)
	}
	require.NoError(t, l.client.CommitOffset(l.ctx, l.addr, group, idle.topic, 0, 3))
	w.send(&message{queue: queueKey{topicLarge, 0}, body: w.noise(300_000)})
	r.b.round(t, l)
	pops := &popClient{r: r, l: l, done: map[string]bool{}}
	pops.makeTopics()
	w.topic(codec.PopRetryTopicV1(topicPop, groupPop), 1, nil) // not after the export
	open := pops.popAll(topicPop, groupPop, "open", 2, 45*time.Second, false)
	pops.ack(topicPop, groupPop, open[0])
	require.Empty(t, pops.pop(topicPop, groupPop, 1, popHidden, false)) // with kvStore, the offset is one pop behind
	l.migrate(t)
	if props["timerRocksDBEnable"] != "" { // the way without waiting
		for _, name := range []string{"config/timercheck", "timerlog", "timerwheel"} {
			require.NoError(t, os.RemoveAll(r.d.store(name)))
		}
	}
	require.NoError(t, os.Remove(r.d.store("commitlog", fmt.Sprintf("%020d", 0))))

	r.d.start(t, skylark).kill(t)
	l = r.d.start(t, skylark)
	now := snapshot{}
	for _, m := range r.b.sent {
		if now[m.queue] == nil {
			now[m.queue] = l.readQueue(t, m.queue)
		}
	}
	r.b.checkSent(t, l, now)
	r.b.checkKeys(t, l, now)
	r.b.checkOffsets(t, l)
	r.b.checkTables(t, l)
	w.l, pops.l, r.b.mayTwice = l, l, true
	require.EqualValues(t, 3, w.put(&message{queue: idle, body: []byte("next")}, nil).QueueOffset)
	r.b.awaitDelayed(t, l, time.Now().Add(time.Minute))
	if props["timerRocksDBEnable"] != "" {
		clear(pops.done) // check points that come again may return acknowledged messages
	}
	pops.until(popBack, open[1].name, func() bool {
		return slices.ContainsFunc(pops.pop(topicPop, groupPop, 32, popHidden, false),
			func(m popped) bool { return m.name == open[1].name })
	})
}
