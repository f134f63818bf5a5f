//go:build interop

package interop

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/testkit/javaoracle"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

// patient is a group with a member for each tag. It runs with the clients that only names, or else with all.
type patient struct{ group, topic, tags, habit, flags, only, want string }

// The topic live gets 20 messages a second with the tag A. The topic backlog has them from the start.
var patients = []patient{
	{"well", "live", "*", "accept", "", "", "healthy"},
	{"picky", "live", "B", "accept", "", "", "healthy"},
	{"orderly", "live", "*", "ordered", "--ordered", "", "healthy"},
	{"polling", "live", "*", "poll", "", "java", "healthy"},
	{"unequal", "live", "A B", "accept", "", "", "unequal-subscriptions messages-passed-over"},
	{"unequal-polling", "live", "A B", "poll", "", "java", "unequal-subscriptions messages-passed-over"},
	{"stuck", "live", "*", "stuck", "--ordered", "", "stuck-ordered-message"},
	{"hung", "live", "*", "hang", "", "", "slow-consumers"},
	{"one-hung", "live", "*", "hang-once", "", "java", "stuck-message"},
	{"slow", "live", "*", "slow", "", "", "slow-consumers"},
	{"late", "backlog", "*", "slow", "", "", "catching-up"},
	{"failing", "live", "*", "fail", "", "", "retry-storm"},
	{"limited", "live", "*", "accept", "--attributes max.receive.rate=4", "", "rate-limited"},
	{"off", "live", "*", "accept", "--enabled=false", "", "disabled"},
	{"absent", "live", "", "", "", "", "no-consumer"},
	{"partial", "live", "*", "partial", "", "java go", "unowned-queue"},
	{"everyone", "live", "*", "broadcast", "", "java go", "broadcasts"},
}

// TestDiagnoses has real clients cause each diagnosis, and no other beside it.
func TestDiagnoses(t *testing.T) {
	if *flagTarget != "skylark" || *flagNamesrv != "" || *flagClients != "" {
		t.Skip("it needs a Skylark of its own, and no -clients")
	}
	for name, c := range map[string]client{
		"go":      {name: "go-remoting"},
		"go-grpc": {name: "go-grpc"},
		"java":    {version: javaoracle.Version55, mainClass: "interop.Patients", sources: []string{"patients"}},
		"grpc": {version: javaoracle.VersionSDK, mainClass: "interop.Patients", sources: []string{"patients-grpc"},
			artifact: javaoracle.SDK},
	} {
		t.Run(name, func(t *testing.T) {
			diagnoseAll(t, c, slices.DeleteFunc(slices.Clone(patients), func(p patient) bool {
				return p.only != "" && !strings.Contains(p.only, name)
			}))
		})
	}
}

type adminFunc func(t assert.TestingT, line string) []byte

func diagnoseAll(t *testing.T, c client, list []patient) {
	w := newWork(t)
	w.settings = "cleanResourceInterval=3600000\n" // see checkExpiry
	var program []string
	if c.name == "go-grpc" {
		program = []string{w.buildGoSDK(t)}
	} else {
		program = w.build(t, c)
	}
	sys, binary := startSystem(t, w), rig.Binary(t)
	admin := func(t assert.TestingT, line string) []byte {
		out, err := exec.Command(binary, strings.Fields("admin --timeout 1m -o json -n "+sys.Namesrv+" "+line)...).Output()
		assert.NoError(t, err, line)
		return out
	}
	admin(t, "topic create live -q 2")
	admin(t, "topic create backlog -q 2")
	for _, p := range list {
		admin(t, "group create "+p.group+" "+p.flags)
		admin(t, "group reset --to earliest -y "+p.group+" "+p.topic)
		for tag := range strings.FieldsSeq(p.tags) {
			program = append(program, strings.Join([]string{p.group, p.topic, tag, p.habit}, ":"))
		}
	}
	require.False(t, t.Failed())
	feedPatients(t, sys)
	cmd := exec.Command(program[0], program[1:]...)
	cmd.Env = append(os.Environ(), "NAMESRV_ADDR="+sys.Namesrv, "ENDPOINT="+sys.grpc, "HOME="+w.home)
	process, err := launch.Command(filepath.Join(w.logs, "patients.log"), cmd)
	require.NoError(t, err)
	defer process.Kill()
	var wg sync.WaitGroup
	for _, p := range list {
		wg.Go(func() {
			check := func(c *assert.CollectT) {
				if text := p.check(c, admin); p.flags != "--ordered" {
					assert.NotContains(t, text, "stuck-ordered-message", "not even while the group starts")
				}
				if p.want == "healthy" {
					p.checkBegun(c, admin)
				}
			}
			if assert.EventuallyWithT(t, check, 90*time.Second, time.Second) && p.want == "healthy" {
				p.check(t, admin) // and it stays so
				p.check(t, admin)
			}
		})
	}
	wg.Wait()
	require.False(t, t.Failed(), process.Tail())
	checkExpiry(t, sys, admin)
}

// checkExpiry makes the first log file due for deletion. Only the groups that still need it are warned.
func checkExpiry(t *testing.T, sys *system, admin adminFunc) {
	for range 130 {
		_, err := sys.Client.Send(t.Context(), sys.broker, &codec.SendMessageHeader{Topic: []byte("backlog")}, make([]byte, 1<<20))
		require.NoError(t, err)
	}
	admin(t, "config set -y commitLogMaxBytes 134217728")
	for group, warned := range map[string]bool{"hung": true, "stuck": true, "well": false, "orderly": false} {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			text := string(admin(c, "group diagnose --window 1s "+group))
			assert.Equal(c, warned, strings.Contains(text, "unread-expiring"), text)
		}, 30*time.Second, 100*time.Millisecond)
	}
}

func feedPatients(t *testing.T, sys *system) {
	send := func(topic string, i int32) error {
		_, err := sys.Client.Send(t.Context(), sys.broker, &codec.SendMessageHeader{ProducerGroup: []byte("p"),
			Topic: []byte(topic), QueueID: i % 2, Properties: codec.Field{Value: []byte("TAGS\x01A\x02")}}, []byte("x"))
		return err
	}
	for i := range int32(1000) {
		require.NoError(t, send("backlog", i))
	}
	go func() {
		for i, tick := int32(0), time.Tick(50*time.Millisecond); t.Context().Err() == nil; i++ {
			_ = send("live", i) // the diagnoses fail without them
			<-tick
		}
	}()
}

// checkBegun fails until the group has moved in each queue. A Go push consumer that hears of the reset gives its queues up
// until its next rebalance, and a group that only filters looks healthy before that too.
func (p patient) checkBegun(t assert.TestingT, admin adminFunc) {
	var g struct {
		Queues []struct {
			Topic     string
			Committed int64
		}
	}
	assert.NoError(t, json.Unmarshal(admin(t, "group get "+p.group), &g))
	assert.NotEmpty(t, g.Queues)
	for _, q := range g.Queues {
		assert.True(t, q.Topic != p.topic || q.Committed > 0, "%s has not begun", p.group)
	}
}

func (p patient) check(t assert.TestingT, admin adminFunc) (text string) {
	var d struct {
		InRate, OutRate float64
		Findings        []struct {
			Cause  string
			Queues []struct{ Skippable bool }
		}
	}
	out := admin(t, "group diagnose "+p.group)
	text = strings.Join(strings.Fields(string(out)), "")
	want := strings.Fields(p.want)
	if !assert.NoError(t, json.Unmarshal(out, &d)) || !assert.Len(t, d.Findings, len(want), text) {
		return text
	}
	for i, f := range d.Findings {
		assert.Equal(t, want[i], f.Cause, text)
	}
	for _, q := range d.Findings[0].Queues {
		assert.Equal(t, p.habit == "stuck", q.Skippable, text)
	}
	if p.topic == "live" && p.habit != "broadcast" {
		assert.Positive(t, d.InRate, text)
	}
	if p.want == "healthy" && p.tags == "*" {
		assert.Positive(t, d.OutRate, text)
	}
	return text
}
