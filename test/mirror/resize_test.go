//go:build interop

package mirror

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/testkit/javaoracle"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

// The tests of this file replace broker-a by broker-c, with the commands of docs/manual/operations.md.

func TestReplaceAQuorum(t *testing.T) {
	r := newResize(t, skylark, 60)
	const far = 200
	for i := range far / 2 {
		r.old.mustSend("Side", fmt.Sprint("far timer ", i), props{codec.PropTimerDelaySec: "3600"})
		r.old.mustSend("Side", fmt.Sprint("far delay ", i), props{codec.PropDelayTimeLevel: "4"})
	}
	r.grow()
	r.admin("topic update Side --brokers broker-c --attributes max.send.rate=10") // the faults fall into the passing
	r.retireWithoutABroadcaster("passed on")
	r.java.tell("short")
	retiring := r.begin(r.retire)
	r.awaitOutput(retiring, "Side (delayed")
	for i, p := range r.old.brokers {
		if rig.Local(r.old.brokerPort(i)) == r.masterOf("broker-a") {
			require.NoError(t, p.Kill())
			break
		}
	}
	r.admin("topic update Side --brokers broker-c --attributes max.send.rate=1000")
	r.switchOff(retiring)
	moved := slices.DeleteFunc(r.added.texts(t, codec.TimerTopic), func(s string) bool { return !strings.HasPrefix(s, "far") })
	require.Len(t, setOf(moved), far)
	require.LessOrEqual(t, len(moved), far+64)
	t.Logf("%d messages were passed on twice", len(moved)-far)
}

func TestReplaceAJavaBroker(t *testing.T) {
	r := newResize(t, javaoracle.Version55, 20)
	r.admin("group create away")
	_, err := r.old.send(r.old.master(), "Side", 1, "unread", nil)
	require.NoError(t, err)
	require.NoError(t, r.old.Client.CommitOffset(t.Context(), r.old.master(), "away", "Side", 1, 0))
	r.grow()
	r.applyToJava()
	r.admin("config set popConsumerKVServiceEnable true --broker broker-a")
	require.Contains(t, r.awaitExit(r.begin(r.retire), 2), "cannot be counted")
	r.admin("config set popConsumerKVServiceEnable false --broker broker-a")
	r.passToJava()
	_, err = r.old.send(r.masterOf("broker-a"), "Mixed", 0, "level 19", props{codec.PropDelayTimeLevel: "19", "due": "0"})
	require.NoError(t, err)
	r.admin("topic update Side --brokers broker-a --write-queues 1") // Java's lag leaves the other queue out
	r.retireWithoutABroadcaster("away (unread, group offline: 1)")
	r.java.tell("short")
	require.NoError(t, r.old.Client.CommitOffset(t.Context(), r.masterOf("broker-a"), "away", "Side", 1, 1))
	require.Contains(t, r.awaitExit(r.begin(r.retire), 1), "the groups everyone may have offline clients")
	r.switchOff(r.begin(r.retire + " --abandon everyone/others"))
	require.Subset(t, r.java.printed("consumed"), []string{"passed to Java", "level 19"})
}

// resize has two groups with one name server.
type resize struct {
	t          *testing.T
	dir        string
	old, added *site
	java       *javaClients
	commands   int

	preview, join, retire, undo string // the manual's lines
}

// newResize starts broker-a and its load, whose long delays take some seconds.
func newResize(t *testing.T, kind string, seconds int) *resize {
	dir := rig.Scratch(t, *flagKeep)
	r := &resize{t: t, dir: dir, old: newSite(t, kind, dir, *flagPort), added: newSite(t, skylark, dir, *flagPort)}
	r.readManual()
	const auth = "org.apache.rocketmq.auth."
	shared := props{"authenticationEnabled": "true", "authorizationEnabled": "true",
		"autoCreateTopicEnable": "false", "autoCreateSubscriptionGroup": "false",
		"messageDelayLevel":                    fmt.Sprintf("1s 5s %ds%s 60s", seconds, strings.Repeat(" 1h", 15)),
		"authenticationMetadataProvider":       auth + "authentication.provider.LocalAuthenticationMetadataProvider",
		"authorizationMetadataProvider":        auth + "authorization.provider.LocalAuthorizationMetadataProvider",
		"initAuthenticationUser":               fmt.Sprintf(`{"username":%q,"password":%q}`, user, password),
		"innerClientAuthenticationCredentials": fmt.Sprintf(`{"accessKey":%q,"secretKey":%q}`, user, password)}
	old := []props{{}}
	if kind == skylark {
		old = r.old.quorum()
	}
	r.added.props = append(slices.Clone(old), props{"brokerName": "broker-c"})
	r.added.brokers = make([]*launch.Process, len(r.added.props))
	for _, p := range r.added.props {
		maps.Copy(p, shared)
	}
	r.old.start(old...)
	profile := rig.Properties(props{"access-key": user, "secret-key": password})
	require.NoError(t, os.WriteFile(filepath.Join(dir, "profile"), profile, 0o600))
	for _, line := range []string{"topic create Mixed --queues 2", "topic create Orders --queues 2 --type FIFO",
		"topic create Side --queues 2", "group create push", "group create orderly", "user create shop --password shop-1234",
		"group create everyone",
		"policy set shop Topic:Mixed Pub,Sub", "policy set shop Topic:Orders Pub,Sub", "policy set shop Group:* Sub"} {
		r.admin(line)
	}
	if kind != skylark { // Java's checks name this topic, and so do the answers
		r.admin("policy set shop Topic:" + codec.HalfTopic + " Pub")
	}
	r.startLoad(seconds)
	return r
}

func (r *resize) readManual() {
	text, err := os.ReadFile("../../docs/manual/operations.md")
	require.NoError(r.t, err)
	lines := regexp.MustCompile("## Growing and shrinking\n\n```\n(.*)\n(.*)\n(.*)\n(.*)\n```").FindStringSubmatch(string(text))
	require.NotNil(r.t, lines)
	const quickly = " --yes --grace 4s" // the clients refresh their routes each second
	r.preview, r.join, r.retire, r.undo = lines[1], lines[2]+quickly, lines[3]+quickly, lines[4]
}

func (r *resize) startLoad(seconds int) {
	r.java = startJavaClients(r.t, r.dir, "java/Mixed.java", r.old.Namesrv, "shop", "shop-1234", strconv.Itoa(seconds))
	r.java.tell("long")
	r.awaitSends("broker-a")
}

// adminRun is a command that has been started.
type adminRun struct {
	*launch.Process
	cmd *exec.Cmd
	log string
}

func (r *resize) begin(line string) adminRun {
	cmd := exec.Command(rig.Binary(r.t), strings.Fields(line)[1:]...)
	cmd.Dir, cmd.Env = r.dir, append(os.Environ(), "NAMESRV_ADDR="+r.old.Namesrv, "SKYLARK_PROFILE="+r.dir+"/profile")
	r.commands++
	log := filepath.Join(r.dir, fmt.Sprintf("command%d.log", r.commands))
	return adminRun{rig.Keep(r.t, log, cmd), cmd, log}
}

func (run adminRun) output(t require.TestingT) string {
	text, err := os.ReadFile(run.log)
	require.NoError(t, err)
	return string(text)
}

func (r *resize) awaitOutput(run adminRun, text string) {
	eventually(r.t, "the command says: "+text, func(c *assert.CollectT) { require.Contains(c, run.output(c), text) })
}

func (r *resize) awaitExit(run adminRun, code int) string {
	eventually(r.t, strings.Join(run.cmd.Args[1:], " "), func(c *assert.CollectT) {
		require.Error(c, run.Ended(), run.output(c))
	})
	out := run.output(r.t)
	r.t.Log("\n" + out)
	require.Equal(r.t, code, run.cmd.ProcessState.ExitCode())
	require.NotContains(r.t, out, password)
	return out
}

func (r *resize) run(line string) string   { return r.awaitExit(r.begin(line), 0) }
func (r *resize) admin(args string) string { return r.run("skylark admin " + args) }

// interrupt runs a command until it prints a text.
func (r *resize) interrupt(line, text string) { r.interruptAt(r.begin(line), text) }

func (r *resize) interruptAt(run adminRun, text string) {
	r.awaitOutput(run, text)
	require.NoError(r.t, run.Signal(os.Interrupt))
	require.NotContains(r.t, r.awaitExit(run, 1), "can be switched off")
}

// retireWithoutABroadcaster runs the command until it misses a member that has left, and prints a text.
func (r *resize) retireWithoutABroadcaster(text string) {
	run := r.begin(r.retire)
	r.awaitOutput(run, "waiting:")
	r.java.tell("leave")
	r.awaitOutput(run, "@leaver must return")
	r.interruptAt(run, text)
	r.java.tell("return")
}

// masterOf returns "" if the group has none.
func (r *resize) masterOf(name string) string {
	route, err := client.NewNameServers(r.old.Client, []string{r.old.Namesrv}).Route(r.t.Context(), name)
	if err != nil || len(route.BrokerDatas) == 0 {
		return ""
	}
	return route.BrokerDatas[0].MasterAddr()
}

func (r *resize) awaitSends(broker string) {
	before := len(r.java.printed("stored"))
	eventually(r.t, broker+" takes sends", func(c *assert.CollectT) {
		since := strings.Join(r.java.printed("stored")[before:], " ")
		require.Greater(c, strings.Count(since, broker), 50, launch.Tail(r.java.log))
	})
}

// grow lets broker-c join, and takes a first retirement back.
func (r *resize) grow() {
	require.NoError(r.t, r.added.startBroker(len(r.old.brokers)))
	eventually(r.t, "broker-c has registered", func(c *assert.CollectT) { require.NotEmpty(c, r.masterOf("broker-c")) })
	preview := r.run(r.preview)
	require.Contains(r.t, preview, "Orders for sends (ordered")
	require.NotContains(r.t, preview, "Mixed for sends (ordered")
	r.interrupt(r.join+" --grace 1h", "find the new queues")
	require.NotContains(r.t, r.java.printed("stored"), "broker-c")
	require.Regexp(r.t, "(?s)warning: keys of ordered topics move.*waiting:", r.run(r.join))
	r.awaitSends("broker-c")
	r.interrupt(r.retire+" --grace 1h", "refreshing their routes")
	r.run(r.undo)
	r.awaitSends("broker-a")
}

// passToJava retires broker-c until it has passed a timer on.
func (r *resize) passToJava() {
	other := strings.NewReplacer("broker-a", "broker-c")
	_, err := r.added.send(r.masterOf("broker-c"), "Mixed", 0, "passed to Java",
		props{codec.PropTimerDelaySec: "55", "due": "0"})
	require.NoError(r.t, err)
	r.interrupt(other.Replace(r.retire), "1 passed on")
	r.run(other.Replace(r.undo))
}

// applyToJava requires that a file reaches Java's broker only with what that knows.
func (r *resize) applyToJava() {
	apply := func(text string, code int) string {
		require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, "cluster.yaml"), []byte(text), 0o644))
		return r.awaitExit(r.begin("skylark admin apply cluster.yaml"), code)
	}
	const file = "topics: [{name: Applied}]\nsettings: [{name: userMaxSendRate, value: 9000, brokers: [%s]}]"
	require.Regexp(r.t, "broker-a .* does not know userMaxSendRate", apply(fmt.Sprintf(file, ""), 2))
	require.NotRegexp(r.t, "Applied|userMaxSendRate", r.admin("export"))
	apply(fmt.Sprintf(file, "broker-c"), 0)
	exported := r.admin("export")
	require.Regexp(r.t, "(?s)Applied.*userMaxSendRate", exported)
	require.Contains(r.t, apply(exported, 0), "nothing to change")
}

// switchOff kills broker-a as soon as the command allows it, and checks the ledger.
func (r *resize) switchOff(retiring adminRun) {
	t := r.t
	require.Contains(t, r.awaitExit(retiring, 0), "broker-a can be switched off")
	for _, p := range r.old.brokers {
		require.NoError(t, p.Kill())
	}
	r.awaitSends("broker-c")
	r.java.tell("stop")
	sent := setOf(r.java.printed("sent"))
	eventually(t, "all is consumed", func(c *assert.CollectT) {
		for _, reader := range []string{"consumed", "stayer", "leaver"} {
			missing, got := maps.Clone(sent), setOf(r.java.printed(reader))
			maps.DeleteFunc(missing, func(text string, _ bool) bool { // the broadcasters do not read Orders
				return got[text] || reader != "consumed" && strings.HasPrefix(text, "ordered")
			})
			require.Empty(c, missing, reader)
		}
	})
	consumed := r.java.printed("consumed")
	require.Empty(t, r.java.printed("early"))
	require.NotContains(t, strings.Join(consumed, " "), "aborted")
	for _, kind := range []string{"plain", "ordered", "delay", "timer", "committed", "checked", "retry"} {
		require.Contains(t, strings.Join(consumed, " "), kind)
	}
	t.Logf("%d sent, %d refused, %d repeated", len(sent), len(r.java.printed("refused")), len(consumed)-len(setOf(consumed)))
	last := map[string]int{}
	for _, line := range r.java.printed("ordered") {
		queue, number, _ := strings.Cut(line, " ")
		n, err := strconv.Atoi(number)
		require.NoError(t, err)
		if text := "ordered-" + number; sent[text] {
			require.Greater(t, n, last[queue], queue)
			last[queue], sent[text] = n, false // it may come again
		}
	}
	require.Len(t, last, 4)
}

func setOf(list []string) map[string]bool {
	set := map[string]bool{}
	for _, s := range list {
		set[s] = true
	}
	return set
}
