package cli

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/cmdline"
	"skylark/internal/ops"
	"skylark/skylarktest"
)

// shell runs commands against one system.
type shell struct {
	t      *testing.T
	sys    *skylarktest.System
	client *client.Client
	flags  string
	// input is for the next command only.
	input       string
	interactive bool
}

func newShell(t *testing.T, options ...skylarktest.Option) *shell {
	s := &shell{t: t, sys: skylarktest.Start(t, options...), client: ops.NewClient(nil, time.Minute)}
	t.Cleanup(func() { require.NoError(t, s.client.Close()) })
	return s
}

func execute(ctx context.Context, args []string, term Terminal) int {
	return cmdline.Main(ctx, cmdline.Root(Command(term)), args, term.Out, term.Err)
}

func (s *shell) try(line string) (code int, stdout, stderr string) {
	var out, errs strings.Builder
	args := strings.Fields("admin " + line + " --timeout 1m -n " + s.sys.NamesrvAddr() + s.flags)
	code = execute(s.t.Context(), args, Terminal{strings.NewReader(s.input), &out, &errs, s.interactive})
	s.input = ""
	return code, out.String(), errs.String()
}

// expect checks the exit code, and that the output matches all patterns.
func (s *shell) expect(code int, line string, patterns ...string) string {
	s.t.Helper()
	got, stdout, stderr := s.try(line)
	require.Equal(s.t, code, got, "%s\n%s%s", line, stdout, stderr)
	for _, pattern := range patterns {
		require.Regexp(s.t, "(?m)"+pattern, stdout+stderr, line)
	}
	return stdout
}

func (s *shell) ok(line string, patterns ...string) string {
	s.t.Helper()
	return s.expect(ExitOK, line, patterns...)
}

// await repeats a query until its output matches.
func (s *shell) await(line, pattern string) {
	s.t.Helper()
	require.EventuallyWithT(s.t, func(t *assert.CollectT) {
		_, stdout, stderr := s.try(line)
		require.Regexp(t, "(?m)"+pattern, stdout+stderr)
	}, time.Minute, 5*time.Millisecond, line)
}

func result[T any](s *shell, line string) (v T) {
	s.t.Helper()
	require.NoError(s.t, json.Unmarshal([]byte(s.ok(line+" -o json")), &v))
	return v
}

// send returns when consumers can see the message.
func (s *shell) send(topic, rest string) *ops.Sent {
	s.t.Helper()
	sent := result[ops.Plan](s, "message send "+topic+" "+rest).Sent
	s.await("message list "+topic, sent.ID)
	s.await("message get "+sent.ID, sent.OffsetID)
	return sent
}

func (s *shell) call(req *codec.Command) *codec.Command {
	s.t.Helper()
	resp, err := s.client.Do(s.t.Context(), s.sys.BrokerAddr(), req)
	require.NoError(s.t, err)
	return resp
}

func TestTopicsAndGroups(t *testing.T) {
	s := newShell(t)
	s.ok("topic create orders -q 2 --dry-run", "create topic orders: 2 queues, RW +planned")
	require.JSONEq(t, `{"items": [], "total": 0}`, s.ok("topic list -o json"))
	s.ok("topic create orders -q 2 --type fifo", "done")
	s.ok("topic create orders -q 2", "nothing to change")
	s.expect(ExitUsage, "topic create orders -q 3", "exists on broker-a")
	s.ok("topic update orders --perm r", "perm RW → R")
	s.ok("topic list -s ORD", "^orders +FIFO +2 +R +broker-a")
	s.expect(ExitUsage, "message send orders x", "read-only")
	s.expect(ExitUsage, "topic update orders -q 1", "--yes")

	s.ok("group create billing --max-retries 3")
	s.ok("group update billing --enabled=false", "enabled true → false")
	s.ok("group get billing", "max-retries: +3")
	s.ok("group diagnose billing", "cause: +disabled")
	s.expect(ExitNotFound, "group get biling", "did you mean billing")
	s.ok("group delete billing -y")
	require.Empty(t, result[ops.GroupPage](s, "group list").Items, "a query creates no group")

	s.interactive, s.input = true, "\n"
	s.expect(ExitFailed, "topic delete orders", "delete topic orders and its messages", "nothing was changed")
	s.input = "y\n"
	s.ok("topic delete orders")
	s.expect(ExitNotFound, "topic get orders")
	s.await("audit list", "DELETE_TOPIC_IN_BROKER +Topic:orders +SUCCESS")
	s.ok("config set fileReservedTime 96")
	s.ok("config list -s filereserved", "fileReservedTime +96")
	s.ok("cluster list", "broker-a +0 .* master .* single")
}

func TestTopicDeleteRemovesALeftoverRoute(t *testing.T) {
	s := newShell(t)
	s.ok("topic create orders")
	route := func() error {
		_, err := client.NewNameServers(s.client, []string{s.sys.NamesrvAddr()}).Route(t.Context(), "orders")
		return err
	}
	require.Eventually(t, func() bool { return route() == nil }, time.Minute, time.Millisecond)
	s.ok("topic delete orders -y -b broker-a")
	require.NoError(t, route())
	s.ok("topic delete orders -y", "delete the route of orders +done")
	require.True(t, client.IsResponse(route(), codec.RespTopicNotExist))
	s.expect(ExitNotFound, "topic delete orders -y")
}

func TestARouteThatStaysIsAFailedStep(t *testing.T) {
	s := newShell(t)
	s.ok("topic create orders")
	wrong, right := s.sys.BrokerAddr(), s.sys.NamesrvAddr() // a broker refuses the request
	session := ops.NewSession(ops.Target{Client: s.client, NameServers: []string{right}})
	_, err := session.Masters(t.Context())
	require.NoError(t, err)
	session.NameServers = []string{wrong, right}
	plan, err := session.DeleteTopic(t.Context(), &ops.TopicArgs{Topic: "orders"})
	require.NoError(t, err)
	require.NoError(t, plan.Run(t.Context(), nil))
	require.Equal(t, ops.StepFailed, plan.Steps[1].Status)
	require.Contains(t, plan.Steps[1].Note, "REQUEST_CODE_NOT_SUPPORTED")
	require.Equal(t, ops.Done, plan.Steps[2].Status)
	require.ErrorIs(t, Warn(io.Discard, session), ErrPartial)
}

func TestMistakesAreNamed(t *testing.T) {
	s := newShell(t)
	s.ok("topic create orders")
	for line, want := range map[string]string{"topik list": "did you mean topic", "topic lst -s x": "did you mean list",
		"topic list --serch x": "did you mean --search", "topic get": "usage: skylark admin topic get TOPIC", "topic": "list",
		"topic list -o xml": "xml", "topic list --limit -1": "negative", "topic create a/b": "illegal",
		"topic create x -q 0": "0 queues", "topic delete TBW102": "belongs to the broker", "handover": "flag",
		"message list orders --from soon": "not a time", "group reset g orders": "say where"} {
		s.expect(ExitUsage, line, want)
	}
	for line, want := range map[string]string{"topic get ordres": "orders", "message send ordrs x": "orders",
		"topic list -b broker-b": "broker-a", "topic list -c DefaultCluste": "DefaultCluster",
		"config set fileReserveTime 1": "fileReservedTime"} {
		s.expect(ExitNotFound, line, "did you mean "+want)
	}
	for _, op := range ops.Catalog() {
		s.ok(op.Name+" --help", "Examples:\n  skylark admin "+op.Name)
	}
	var out strings.Builder
	execute(t.Context(), []string{"__complete", "admin", "topic", "get", "--timeout=1m", "-n", s.sys.NamesrvAddr(), ""},
		Terminal{Out: &out, Err: &out})
	require.Regexp(t, "^orders\n", out.String())
}

func TestAUserNeedsAccessControl(t *testing.T) {
	newShell(t).expect(ExitFailed, "user create shop --password sesame", "needs ACL 2.0.*skylark secure init")
}

func TestApplyChecksTheWholeFile(t *testing.T) {
	s := newShell(t)
	const good = "topics:\n- {name: a, queues: 2, type: DELAY}\n"
	for rest, want := range map[string]string{"- {name: b, queus: 1}": "did you mean queues",
		"- {name: b, queues: 1.5}":  "whole",
		"- {name: b, queues: many}": "many", "- {name: b, type: ODD}": "ODD", "- {name: a}": "line 2 already", "- b": "want keys",
		"- {name: b, brokers: [broker-x]}": "did you mean broker-a", "- {queues: 1}": "missing", "grups: []": "groups",
		"groups: [{name: g, retryPolicy: x}]": "retryPolicy", "groups: [{name: g, maxRetries: -1}]": "negative"} {
		s.input = good + rest
		s.expect(ExitUsage, "apply -", "line 3: .*"+want)
	}
	s.input = good + "- {name: b, brokers: [" + strings.Repeat("a,", 10_000) + "]}"
	s.expect(ExitUsage, "apply -", "line 3: .*more than 1000 keys and values")
	var stderr strings.Builder
	endless := Terminal{rand.Reader, io.Discard, &stderr, false}
	require.Equal(t, ExitUsage, execute(t.Context(), []string{"admin", "apply", "-", "-n", s.sys.NamesrvAddr()}, endless))
	require.Contains(t, stderr.String(), "larger than 64 MiB")
	s.expect(ExitNotFound, "topic get a")

	s.input = good + "---\ngroups: [{name: 007, maxRetries: 0, retryPolicy: '{\"type\":\"EXPONENTIAL\"}'}]\n"
	s.ok("apply -")
	exported, other := s.ok("export", `name: "007"`, "maxRetries: 0", "EXPONENTIAL"), newShell(t)
	other.input = s.ok("export -o json")
	other.ok("apply -")
	require.Equal(t, exported, other.ok("export"))
	other.input = exported
	other.ok("apply -", "nothing to change")
}

func TestUnreachableBrokerIsNamed(t *testing.T) {
	s := newShell(t)
	s.ok("topic create orders")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			c.Close()
		}
	}()
	addr := listener.Addr().String()
	h := &codec.RegisterBrokerRequestHeader{BrokerName: "gone", BrokerAddr: addr, ClusterName: "DefaultCluster",
		HAServerAddr: addr}
	_, err = s.client.Do(t.Context(), s.sys.NamesrvAddr(), ops.Request(codec.ReqRegisterBroker, h))
	require.NoError(t, err)

	s.expect(ExitPartial, "topic list", "^orders", `gone \(`+addr+`\) is unreachable`)
	s.expect(ExitPartial, "cluster list", "broker-a .* master", "gone .* unreachable")
	s.expect(ExitFailed, "topic delete orders -y", "gone", "nothing was changed")
	s.ok("topic update orders -q 9 -b broker-a")
}

func TestUsersAndRights(t *testing.T) {
	s := newShell(t, skylarktest.WithCredentials("root", "secret"), skylarktest.WithTLS())
	secure := " --tls-ca " + s.sys.CAFile()
	root, shop := secure+" --access-key root --secret-key secret", secure+" --access-key shop --secret-key sesame"
	s.flags = secure
	s.expect(ExitDenied, "topic list")
	s.flags, s.input = root, "sesame\n"
	s.ok("user create shop --password -")
	s.ok("topic create orders")
	s.ok("policy set shop Topic:orders Pub,Get")
	s.ok("policy list", "shop +Topic:orders +false +Pub,Get")
	require.NotContains(t, s.ok("user list -o json", "shop"), "sesame")

	s.flags = shop
	s.ok("message send orders x")
	s.expect(ExitDenied, "topic delete orders -y", "delete the route of orders +skipped")
	s.expect(ExitDenied, "audit list")

	s.flags = root
	s.ok("audit list -s shop", "DELETE_TOPIC_IN_BROKER .*no permission")
	s.expect(ExitNotFound, "policy delete shop Topic:order -y", "did you mean Topic:orders")
	s.ok("policy delete shop Topic:orders -y")
	s.ok("user update shop --disabled")
	s.ok("user list", "^shop +false +true")
	s.ok("user delete shop -y")
	s.expect(ExitNotFound, "user delete shop -y")
}

func TestHandoverPrintsOnlyItsResultAsJSON(t *testing.T) {
	var out, errs strings.Builder
	args := strings.Fields("admin handover -broker broker-a -undo -o json --n " + newShell(t).sys.NamesrvAddr())
	require.Zero(t, execute(t.Context(), args, Terminal{Out: &out, Err: &errs}), errs.String())
	require.JSONEq(t, `{"action": "undo", "broker": "broker-a"}`, out.String())
	require.Contains(t, errs.String(), "producers come back")
}
