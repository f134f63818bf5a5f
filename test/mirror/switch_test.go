//go:build interop

package mirror

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/javaoracle"
	"skylark/internal/testkit/testcert"
	"skylark/test/internal/rig"
)

func TestSwitchFromJava4(t *testing.T) {
	m := newMove(t, javaoracle.Version49)
	m.source.startGroups("broker", nil)
	m.target.startGroups("broker", nil)
	m.target.startProxy()
	m.run("", javaoracle.Version49, "direct", "proxied")
	m.requireNoFailedSend("direct-NORMAL")
}

func TestSwitchFromJava5(t *testing.T) {
	m := newMove(t, javaoracle.Version55)
	m.source.start(props{})
	m.target.start(props{})
	m.target.startProxy()
	m.run("", javaoracle.Version55, "direct", "proxied", "grpc")
}

// The target is set up as the production guide's, but also takes clients without TLS.
func TestSwitchFromJava5ToASecureQuorum(t *testing.T) {
	m := newMove(t, javaoracle.Version55)
	guarded := props{"authenticationEnabled": "true", "authorizationEnabled": "true",
		"innerClientAuthenticationCredentials": fmt.Sprintf(`{"accessKey":%q,"secretKey":%q}`, user, password)}
	java := props{"initAuthenticationUser": fmt.Sprintf(`{"username":%q,"password":%q}`, user, password)}
	for _, kind := range []string{"Authentication", "Authorization"} {
		lower := strings.ToLower(kind)
		java[lower+"MetadataProvider"] = "org.apache.rocketmq.auth." + lower + ".provider.Local" + kind + "MetadataProvider"
	}
	maps.Copy(java, guarded)
	m.source.start(java)
	ca := testcert.NewAuthority(t)
	m.target.tls = props{"tls.enable": "true", "tls.test.mode.enable": "false"}
	maps.Copy(m.target.tls, ca.Settings(t, "tls.server"))
	maps.Copy(m.target.tls, ca.Settings(t, "tls.client"))
	members := m.target.quorum()
	for _, p := range members {
		p["flushDiskType"] = "SYNC_FLUSH"
		maps.Copy(p, guarded)
	}
	m.target.start(members...)
	m.target.startProxy(guarded, m.target.tls)
	m.target.AdminFlags = " --access-key " + user + " --secret-key " + password
	m.source.AdminFlags = m.target.AdminFlags
	m.source.Admin("user create shop --password shop-1234")
	m.source.Admin("policy set shop Topic:orders* Pub,Sub,Get")
	m.run(" --copy-users --source-access-key "+user+" --source-secret-key "+password, javaoracle.Version55, "proxied", "grpc")
	require.Contains(t, m.target.Admin("user list"), "shop")
}

func TestSwitchFromSkylarkWithALocalProxy(t *testing.T) {
	m := newMove(t, skylark)
	m.source.start(props{})
	m.target.localProxy = true
	m.target.start(props{})
	m.run("", javaoracle.Version55, "direct", "grpc")
}

func TestSwitchToAnotherBrokerName(t *testing.T) {
	m := newMove(t, skylark)
	m.source.start(props{"brokerName": "old-a"})
	m.target.start(props{})
	m.target.startProxy()
	m.run(" --map old-a=broker-a", javaoracle.Version55, "direct", "proxied", "grpc")
}

func TestPromoteAsksBeforeItCutsAClientOff(t *testing.T) {
	m := newMove(t, skylark)
	m.source.start(props{})
	m.target.start(props{})
	m.source.Admin("topic create Orders")
	m.target.Admin("mirror create m --route-to-source --from " + m.source.Namesrv)
	m.target.AwaitAdmin("mirror status m", "state: +copying")
	beat := codec.NewRequest(codec.ReqHeartBeat)
	beat.Body = []byte(`{"clientID":"forgotten","consumerDataSet":[{"groupName":"g","consumeType":"CONSUME_PASSIVELY",
		"messageModel":"CLUSTERING","subscriptionDataSet":[{"topic":"Orders","subString":"*"}]}]}`)
	_, err := m.source.Client.Do(t.Context(), m.source.master(), beat)
	require.NoError(t, err)
	out, err := m.target.TryAdmin("mirror promote m")
	require.Error(t, err, out)
	require.Contains(t, out, "will be cut off, such as forgotten of group g")
	require.Regexp(t, "state: +copying", m.target.Admin("mirror status m"))
	m.target.Admin("mirror promote m --yes")
}

// move has applications that know only the target's addresses, and are never restarted.
type move struct {
	t              *testing.T
	source, target *site

	mu    sync.Mutex
	lanes map[string]*lane // by topic/number
}

// lane is what the applications have printed of one sender; see Lanes.java.
type lane struct {
	sent              []string // number/attempt
	consumed          map[string]int
	highest, failures int
	overtaken         []string
	sends, deliveries pauses
}

type pauses struct {
	last    time.Time
	longest time.Duration
}

func (p *pauses) note() {
	p.last, p.longest = time.Now(), max(p.longest, time.Since(p.last)).Round(10*time.Millisecond)
}

func newMove(t *testing.T, sourceKind string) *move {
	m := &move{t: t, lanes: map[string]*lane{}}
	m.source, m.target = twoSites(t)
	m.source.kind = sourceKind
	return m
}

var laneLine = regexp.MustCompile(`^([SCE]) (?:\S+ )??([\w-]+/\d+)/((\d+)/\d+)`)

func (m *move) note(line string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := laneLine.FindStringSubmatch(line)
	if f == nil {
		return
	}
	number, _ := strconv.Atoi(f[4]) // digits
	switch l := m.lanes[f[2]]; f[1] {
	case "S":
		l.sent = append(l.sent, f[3])
		l.sends.note()
	case "C":
		if l.consumed[f[3]]++; l.consumed[f[3]] == 1 && number < l.highest {
			l.overtaken = append(l.overtaken, f[3])
		}
		l.highest = max(l.highest, number)
		l.deliveries.note()
	default:
		if l.failures++; l.failures == 1 {
			m.t.Logf("%.300s", line)
		}
	}
}

func (m *move) eachLane(f func(name string, l *lane)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.lanes)) {
		f(name, m.lanes[name])
	}
}

// createTopics returns the arguments of the program for a path.
func (m *move) createTopics(path string) (args []string) {
	s, ctx := m.source, m.t.Context()
	for _, kind := range []string{"NORMAL", "FIFO", "DELAY", "TRANSACTION"} {
		topic := &body.TopicConfig{TopicName: path + "-" + kind, Perm: 6, ReadQueueNums: 1, WriteQueueNums: 1,
			TopicFilterType: body.SingleTag}
		group := body.NewSubscriptionGroupConfig("G-" + topic.TopicName)
		if path == "grpc" {
			topic.Attributes, group.ConsumeMessageOrderly = props{"message.type": kind}, kind == "FIFO"
		}
		for i := range s.brokers {
			addr := rig.Local(s.brokerPort(i))
			require.NoError(m.t, errors.Join(s.Client.CreateTopic(ctx, addr, topic), s.Client.CreateGroup(ctx, addr, group),
				s.Client.CommitOffset(ctx, addr, group.GroupName, topic.TopicName, 0, 0)))
		}
		for _, number := range []string{"/0", "/1"} {
			m.lanes[topic.TopicName+number] = &lane{consumed: map[string]int{}}
		}
		args = append(args, topic.TopicName+","+rig.Local(m.target.port+map[string]int{"grpc": 1, "proxied": 2}[path]))
	}
	return args
}

func (m *move) startJVM(lib, class string, args []string) {
	t, dir := m.t, m.target.dir+"/"+class
	out, err := exec.Command("javac", "-cp", lib+"/*", "-d", dir, "../failover/java/Lanes.java",
		"java/"+class+".java").CombinedOutput()
	require.NoError(t, err, "%s", out)
	cmd := exec.CommandContext(t.Context(), "java", append([]string{"-XX:+UseSerialGC", "-Xmx256m", "-Duser.home=" + dir,
		"-Dload.user=" + user, "-Dload.password=" + password, "-cp", lib + "/*:" + dir, class}, args...)...)
	cmd.Stderr = t.Output()
	pipe, err := cmd.StdoutPipe()
	require.NoError(t, errors.Join(err, cmd.Start()))
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(pipe); lines.Scan(); {
			m.note(lines.Text())
		}
		_ = cmd.Wait() // it was killed
	})
	t.Cleanup(reading.Wait)
}

// awaitDelivery waits until each lane has sent some more, and all up to those has arrived.
func (m *move) awaitDelivery(when string) {
	goals := map[string]int{}
	m.eachLane(func(name string, l *lane) { goals[name] = len(l.sent) + 4 })
	require.EventuallyWithT(m.t, func(c *assert.CollectT) {
		m.eachLane(func(name string, l *lane) {
			require.GreaterOrEqual(c, len(l.sent), goals[name], name)
			missing := slices.DeleteFunc(slices.Clone(l.sent[:goals[name]]), func(key string) bool { return l.consumed[key] > 0 })
			assert.Empty(c, missing, name)
		})
	}, 150*time.Second, 200*time.Millisecond, when)
	m.t.Log(time.Now().Format(time.TimeOnly), "all has arrived", when)
}

func (m *move) run(flags, clientVersion string, paths ...string) {
	t, args := m.t, map[bool][]string{}
	for _, path := range paths {
		args[path == "grpc"] = append(args[path == "grpc"], m.createTopics(path)...)
	}
	t.Log(m.target.Admin("mirror create m --route-to-source --from " + m.source.Namesrv + flags))
	m.target.AwaitAdmin("mirror status m", "state: +copying")
	lib, err := javaoracle.Jars(t.Context(), rig.WorkDir(t), clientVersion)
	require.NoError(t, err)
	if m.startJVM(lib, "Moving", args[false]); args[true] != nil {
		lib, err = javaoracle.SDKJars(t.Context(), rig.WorkDir(t))
		require.NoError(t, err)
		m.startJVM(lib, "MovingGrpc", args[true])
	}
	m.awaitDelivery("through the source")
	require.NotRegexp(t, `user \S+ (has|is|exists|cannot) `, m.target.Admin("mirror status m"))
	m.eachLane(func(_ string, l *lane) { l.sends.longest, l.deliveries.longest, l.failures = 0, 0, 0 })
	t.Log(m.target.Admin("mirror promote m")) // it would ask if it took a client for a straggler
	m.awaitDelivery("after the switch")
	m.target.awaitSearch("m")
	m.target.AwaitAdmin("mirror status m", "state: +finished")
	m.target.Admin("mirror delete m")
	m.source.destroy()
	m.awaitDelivery("without the source")
	m.eachLane(func(name string, l *lane) {
		repeats := 0
		for _, times := range l.consumed {
			repeats += times - 1
		}
		t.Logf("%-22s %d sent, %d failed, %d repeated; longest pause of sends %v, of deliveries %v", name, len(l.sent), l.failures,
			repeats, l.sends.longest, l.deliveries.longest)
		if strings.Contains(name, "FIFO") {
			assert.Empty(t, l.overtaken, name)
		}
	})
}

func (m *move) requireNoFailedSend(topic string) {
	m.eachLane(func(name string, l *lane) { require.False(m.t, strings.HasPrefix(name, topic) && l.failures > 0, name) })
}
