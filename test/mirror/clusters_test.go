//go:build interop

package mirror

import (
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/testkit/javaoracle"
	"skylark/internal/testkit/testcert"
	"skylark/test/internal/rig"
)

const (
	brokerMap = " --map old-a=new-a --map old-b=new-b"
	// copierPassword and a site's prefix make the password with which a mirror logs in there.
	copierPassword = "only-for-the-mirror"
)

// twoSites are of Skylark, and not started yet.
func twoSites(t *testing.T) (source, target *site) {
	dir := rig.Scratch(t, *flagKeep)
	return newSite(t, skylark, dir+"/source", *flagPort), newSite(t, skylark, dir+"/target", *flagPort+50)
}

// startGroups starts the masters PREFIX-a and PREFIX-b.
func (s *site) startGroups(prefix string, more props) {
	list := []props{{"brokerName": prefix + "-a"}, {"brokerName": prefix + "-b"}}
	for _, p := range list {
		maps.Copy(p, more)
	}
	s.start(list...)
	s.awaitRoute("BenchmarkTest")
}

// awaitRoute waits until all brokers take sends to a topic.
func (s *site) awaitRoute(topic string) {
	eventually(s, topic+" has its route", func(c *assert.CollectT) {
		r, err := client.NewNameServers(s.Client, []string{s.Namesrv}).Route(s.Context(), topic)
		require.NoError(c, err)
		require.Len(c, r.QueueDatas, len(s.brokers))
		for _, q := range r.QueueDatas {
			require.NotZero(c, q.Perm&codec.PermWrite)
		}
	})
}

// refuses requires that a command fails and changes nothing.
func (s *site) refuses(line, want string) {
	s.Helper()
	before := s.Admin("export") + s.Admin("mirror list")
	out, err := s.TryAdmin(line)
	s.Log(out)
	require.Error(s, err)
	assert.Regexp(s, want, out)
	require.Equal(s, before, s.Admin("export")+s.Admin("mirror list"))
}

// fill sends PREFIX0, PREFIX1 and so on to the first queue of a topic at one broker.
func (s *site) fill(broker int, topic, prefix string, n int) []string {
	texts := numbered(prefix, n)
	for _, text := range texts {
		_, err := s.send(rig.Local(s.brokerPort(broker)), topic, 0, text, nil)
		require.NoError(s, err)
	}
	return texts
}

func numbered(prefix string, n int) (texts []string) {
	for i := range n {
		texts = append(texts, fmt.Sprint(prefix, i))
	}
	return texts
}

// pullFrom reads the first queue of a topic at one broker, in the batches of a push consumer.
func (s *site) pullFrom(t require.TestingT, broker int, topic string, at codec.QueueOffset) (texts []string) {
	for {
		res, err := s.Client.Pull(s.Context(), rig.Local(s.brokerPort(broker)),
			client.PullRequest{Group: codec.ToolsConsumerGroup, Topic: topic, QueueOffset: at, MaxMsgNums: 32})
		require.NoError(t, err)
		require.NoError(t, client.EachRecord(res.Body, func(r *codec.Record) error {
			texts = append(texts, string(r.Body))
			return nil
		}))
		if res.NextBeginOffset <= at {
			return texts
		}
		at = res.NextBeginOffset
	}
}

// startSecure starts two groups that demand a login and TLS. It returns the flags with which a mirror trusts them, and those
// of a client certificate.
func (s *site) startSecure(prefix string, mutual bool) (trust, certificate string) {
	ca := testcert.NewAuthority(s)
	own := ca.Issue(s)
	s.tls = props{"tls.server.mode": "enforcing", "tls.test.mode.enable": "false"}
	maps.Copy(s.tls, ca.Settings(s, "tls.server"))
	if maps.Copy(s.tls, ca.Settings(s, "tls.client")); mutual {
		s.tls["tls.server.need.client.auth"], s.tls["tls.server.authClient"] = "require", "true"
	}
	require.NoError(s, s.Client.Close())
	s.Client = client.New(client.Options{TLS: own.Client(),
		Credentials: client.Credentials{AccessKey: user, SecretKey: password}})
	trust = " --source-server-name localhost --source-ca " + ca.CertPath
	certificate = " --source-cert " + own.CertPath + " --source-key " + own.KeyPath
	s.AdminFlags = strings.ReplaceAll(trust+certificate, "--source-", "--tls-") +
		" --access-key " + user + " --secret-key " + password
	s.startGroups(prefix, props{"authenticationEnabled": "true", "authorizationEnabled": "true",
		"innerClientAuthenticationCredentials": fmt.Sprintf(`{"accessKey":%q,"secretKey":%q}`, user, password)})
	s.Admin("user create copier --super --password " + copierPassword + prefix)
	return trust, certificate
}

// requireNoSecrets searches the site's logs, stores and answers for the mirror's password and the key in a file.
func (s *site) requireNoSecrets(secret, keyFile string) {
	for _, line := range []string{"mirror status m --queues -o json", "mirror list -o json", "audit list -o json", "export"} {
		s.Admin(line)
	}
	key, err := os.ReadFile(keyFile)
	require.NoError(s, err)
	args := []string{"-rlF", s.dir, "-e", secret, "-e", strings.Split(string(key), "\n")[2]}
	for shift := range 3 {
		args = append(args, "-e", base64.StdEncoding.EncodeToString([]byte(secret[len(secret)-shift-15:][:15])))
	}
	out, err := exec.Command("grep", args...).CombinedOutput()
	require.EqualError(s, err, "exit status 1", "%s", out)
}

func TestSecureClustersThereAndBack(t *testing.T) {
	const copier = " --source-access-key copier --source-secret-key " + copierPassword
	const login, loginBack = copier + "old", copier + "new"
	source, target := twoSites(t)
	trust, certificate := source.startSecure("old", true)
	trustBack, strangers := target.startSecure("new", false)
	source.Admin("topic create Orders -q 1")
	source.Admin("user create nobody --password " + copierPassword + "old")
	want := [][]string{source.fill(0, "Orders", "a", 5), source.fill(1, "Orders", "b", 7)}
	create, keyFile := "mirror create m --from "+source.Namesrv, strings.Fields(certificate)[3]
	good := create + login + trust + certificate

	target.refuses(create+brokerMap+login, "name servers.*--source-tls")
	target.refuses(create+brokerMap+login+trustBack+certificate, "unknown authority")
	target.refuses(good+brokerMap+" --source-server-name other", "not other")
	target.refuses(create+brokerMap+login+trust, "name servers.*--source-cert")
	target.refuses(create+brokerMap+login+trust+strangers, "name servers.*--source-cert")
	target.refuses(good+brokerMap+" --source-secret-key wrong", "a right is missing")
	target.refuses(good+brokerMap+" --source-access-key nobody", "a right is missing")
	target.refuses(good+" --map old-a=new-a", "old-b has no counterpart")
	target.refuses(good+" --map old-a=new-a --map old-b=new-a", "would share")
	target.refuses(good+" --map old-a=new-a,old-b=new-b", "repeat the flag")
	target.Admin("topic create Orders -q 1 --brokers new-b")
	target.fill(1, "Orders", "other", 1)
	target.refuses(good+brokerMap, "already has other messages")
	itself := "mirror create m --from " + target.Namesrv + loginBack + trustBack
	target.refuses(itself, "cycle")
	target.refuses(itself+" --map new-a=new-b --map new-b=new-a", "cycle")
	target.Admin("topic delete Orders --yes")

	target.Admin(good + " --map old-a=new-a --map old-b=")
	target.AwaitAdmin("mirror status m", "old-b is mirrored by none")
	target.Admin(good + brokerMap)
	require.NotContains(t, target.Admin("mirror status m"), "mirrored by none")
	require.NoError(t, source.brokers[1].Kill())
	require.NoError(t, target.brokers[1].Kill())
	require.NoError(t, target.startBroker(1))
	target.AwaitAdmin("mirror status m", "new-b +old-b +interrupted")
	target.fill(1, "BenchmarkTest", "local", 3)
	require.NoError(t, source.startBroker(1))
	target.AwaitAdmin("mirror status m", "state: +copying")
	back := "mirror create m --from " + target.Namesrv + loginBack + trustBack
	source.refuses(back+" --map new-a=old-b --map new-b=old-a", "cycle")
	back += " --map new-a=old-a --map new-b=old-b"
	source.refuses(back, "cycle")

	promote := func(s *site, from string) {
		s.Admin("mirror promote m")
		for i := range want {
			want[i] = append(want[i], s.fill(i, "Orders", s.dir, 3)...)
			eventually(t, "all is there", func(c *assert.CollectT) { require.Equal(c, want[i], s.pullFrom(c, i, "Orders", 0)) })
		}
		s.requireNoSecrets(copierPassword+from, keyFile)
		s.Admin("mirror delete m --yes")
	}
	promote(target, "old")
	source.Admin(back)
	promote(source, "new")
}

// sdk is a program of testdata. Its name is that of its topic and group too.
type sdk struct{ name, binary string }

func buildSDK(t *testing.T, name string) sdk {
	k := sdk{name, filepath.Join(t.TempDir(), name)}
	file, err := filepath.Abs("testdata/" + name + "/main.go")
	require.NoError(t, err)
	out, err := exec.Command("go", "build", "-C", "../../examples/"+name, "-trimpath", "-o", k.binary, file).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return k
}

func (k sdk) command(s *site, args ...string) *exec.Cmd {
	addr := map[string]string{"go": s.Namesrv, "grpc": rig.Local(s.port + 1)}[k.name]
	cmd := exec.CommandContext(s.Context(), k.binary, append([]string{addr}, args...)...)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), "HOME="+s.dir, "rocketmq.client.logRoot="+s.dir)
	return cmd
}

func (k sdk) send(s *site, texts []string) {
	s.awaitRoute(k.name)
	out, err := k.command(s, texts...).CombinedOutput()
	require.NoError(s, err, "%s", out)
}

// consume requires that the group gets exactly these messages until it is at the end of each queue.
func (k sdk) consume(s *site, want []string) {
	log := filepath.Join(s.dir, k.name+".log")
	p := rig.Keep(s, log, k.command(s))
	defer func() { require.NoError(s, p.Kill()) }()
	eventually(s, k.name+" has consumed", func(c *assert.CollectT) {
		for i := range s.brokers {
			addr := rig.Local(s.brokerPort(i))
			end, err := s.Client.MaxOffset(s.Context(), addr, k.name, 0)
			require.NoError(c, err)
			require.Positive(c, end)
			at, err := s.Client.ConsumerOffset(s.Context(), addr, k.name, k.name, 0)
			require.NoError(c, err)
			require.Equal(c, end, at, p.Tail())
		}
		require.ElementsMatch(c, want, printed(s, log, "consumed"))
	})
}

func (s *site) startProxy(settings ...props) {
	s.Start(rig.Server{Role: "proxy", Dir: s.dir, Port: s.port + 1,
		Settings: rig.Merge(props{"remotingListenPort": fmt.Sprint(s.port + 2)}, rig.Merge(settings...))})
}

func TestGoClientsGoOnAfterAMove(t *testing.T) {
	sdks := []sdk{buildSDK(t, "go"), buildSDK(t, "grpc")}
	source, target := twoSites(t)
	source.startGroups("old", nil)
	target.startGroups("new", nil)
	source.startProxy()
	target.startProxy()
	target.Admin("mirror create m --from " + source.Namesrv + brokerMap)
	early, unread, late := numbered("early", 20), numbered("unread", 20), numbered("late", 20)
	for _, k := range sdks {
		source.Admin("topic create -q 1 --type NORMAL " + k.name)
		source.Admin("group create " + k.name)
		k.send(source, early)
		k.consume(source, early)
		k.send(source, unread)
	}
	target.Admin("mirror promote m")
	for _, k := range sdks {
		k.send(target, late)
		k.consume(target, append(unread, late...))
	}
}

func TestCopiesGoBackToJava(t *testing.T) {
	for _, version := range []string{javaoracle.Version55, javaoracle.Version49} {
		t.Run(version, func(t *testing.T) {
			source, target := twoSites(t)
			source.start(props{})
			target.start(props{})
			// Java looks at 800 entries in a pull, and a file has 3,000.
			starts := map[string]int{"One": 1, "Inside": 612, "Edge": 801, "SecondFile": 3100, "Batch": 5}
			if version == javaoracle.Version49 {
				delete(starts, "Batch")
			}
			for topic, start := range starts {
				source.Admin("topic create -q 1 " + topic + map[string]string{"Batch": " --attributes queue.type=BatchCQ"}[topic])
				source.fill(0, topic, "purged", start)
				source.Admin("topic purge --yes " + topic)
				source.fill(0, topic, "copy", 600)
			}
			target.Admin("mirror create m --from " + source.Namesrv)
			target.Admin("mirror promote m")
			target.Admin("mirror delete m --yes")
			require.NoError(t, target.brokers[0].Stop())
			target.kind = version
			require.NoError(t, target.startBroker(0))
			target.awaitMaster()
			for topic, start := range starts {
				want := append(numbered("copy", 600), target.fill(0, topic, "under Java", 1)...)
				eventually(t, topic+" goes on", func(c *assert.CollectT) {
					require.Equal(c, want, target.pullFrom(c, 0, topic, codec.QueueOffset(start)))
				})
				t.Run(topic, func(t *testing.T) {
					got := target.pullFrom(t, 0, topic, 0)
					require.Equal(t, len(want), len(got))
					require.Equal(t, want, got)
				})
			}
		})
	}
}

func TestQueuesAboveZeroOutlastAFailover(t *testing.T) {
	source, target := twoSites(t)
	source.start(props{})
	target.start(target.quorum()...)
	kinds := []string{"SimpleCQ", "BatchCQ"}
	for _, topic := range kinds {
		source.Admin("topic create -q 1 " + topic + " --attributes queue.type=" + topic)
		source.fill(0, topic, "purged", 5)
		source.Admin("topic purge --yes " + topic)
	}
	target.Admin("mirror create m --from " + source.Namesrv)
	target.AwaitAdmin("mirror status m", "state: +copying")
	target.failOver()
	for _, topic := range kinds {
		source.fill(0, topic, "copy", 3)
	}
	target.failOver()
	for _, topic := range kinds {
		eventually(t, topic+" is copied", func(c *assert.CollectT) {
			require.Equal(c, numbered("copy", 3), target.texts(c, topic))
			require.Equal(c, source.read(c, topic, 0), target.read(c, topic, 0))
		})
	}
}

func TestSourceWithTwoBrokersBehindAProxy(t *testing.T) {
	source, target := twoSites(t)
	source.startGroups("old", nil)
	target.startGroups("new", nil)
	source.Admin("topic create Orders -q 1")
	want := [][]string{source.fill(0, "Orders", "a", 5), source.fill(1, "Orders", "b", 7)}
	source.startProxy()
	target.Admin("mirror create m --topics Orders --groups g --from " + rig.Local(source.port+2) + brokerMap)
	for i := range want {
		eventually(t, "all is there", func(c *assert.CollectT) { require.Equal(c, want[i], target.pullFrom(c, i, "Orders", 0)) })
	}
	target.refuses("mirror promote m", "--pop-hold")
}
