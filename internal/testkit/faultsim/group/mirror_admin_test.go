package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/ops"
	"skylark/internal/rate"
)

// adminChanges has, for each command of `skylark admin` that changes something, a task that runs it at a mirror's source.
var adminChanges = map[string]func(*mirrored){
	"broker promote": func(w *mirrored) {
		w.admin("broker promote", brokerName, pick(w.rnd, w.others(w.awaitSync())...).addr())
		w.awaitSync()
	},
	"broker join": (*mirrored).addAndRetireBroker, "broker retire": (*mirrored).addAndRetireBroker,
	"topic create": func(w *mirrored) {
		name := w.newTopicName()
		w.admin("topic create", name, "--queues=1", pick(w.rnd, "--type=NORMAL", "--type=FIFO", "--order=true"))
		w.admin("message send", name, "first")
	},
	"topic update": (*mirrored).updateTopic,
	"topic purge": func(w *mirrored) {
		w.addDeadLetter()
		elapse(time.Second)
		w.sendAtSource()
		w.admin("topic purge", pick(w.rnd, changingTopic, changingTopic, codec.DLQTopic(changingGroup)),
			pick(w.rnd, "--before=", "--before=500ms"))
	},
	"topic delete": func(w *mirrored) { w.admin("topic delete", changingTopic) },
	"group create": func(w *mirrored) {
		name := strings.ToLower(w.newTopicName())
		w.admin("group create", name, "--maxRetries=5")
		w.admin("group reset", name, changingTopic, "--to=earliest")
	},
	"group update": func(w *mirrored) {
		w.admin("group update", changingGroup, pick(w.rnd, "--enabled=false", "--enabled=true", "--ordered=true", "--maxRetries=7",
			"--broadcast=false", "--attributes="+rate.ReceiveRate+"=9"))
	},
	"group reset": func(w *mirrored) {
		w.admin("group reset", changingGroup, changingTopic, pick(w.rnd, "--to=earliest", "--to=latest", "--to=2s"))
	},
	"group delete": func(w *mirrored) {
		w.admin("group delete", changingGroup, pick(w.rnd, "--keepOffsets=false", "--keepOffsets=true", "--keepRetries=true"))
	},
	"message import": func(w *mirrored) { w.admin("message import", changingTopic, `{"body": "imported"}`) },
	"message send": func(w *mirrored) {
		w.admin("message send", changingTopic, "sent", pick(w.rnd, "--tag=a", "--delay=2s"))
	},
	"dlq resend": func(w *mirrored) {
		w.addDeadLetter()
		w.admin("group update", changingGroup, "--ordered=false")
		w.admin("dlq resend", changingGroup, pick(w.rnd, "--toTopic=false", "--toTopic=true"))
	},
	"transaction resume": (*mirrored).resumeTransaction, "config set": (*mirrored).resumeTransaction,
	"user create": (*mirrored).changeUser, "user update": (*mirrored).changeUser, "user delete": (*mirrored).changeUser,
	"policy set": (*mirrored).changeUser, "policy delete": (*mirrored).changeUser,
	"mirror create": (*mirrored).mirrorThirdSite, "mirror pause": (*mirrored).mirrorThirdSite,
	"mirror resume": (*mirrored).mirrorThirdSite, "mirror promote": (*mirrored).mirrorThirdSite,
	"mirror delete": (*mirrored).mirrorThirdSite,
	"apply": func(w *mirrored) {
		w.admin("apply", fmt.Sprintf("{topics: [{name: %s, queues: 2}], groups: [{name: %s, maxRetries: 9}]}", w.newTopicName(),
			changingGroup))
	},
}

func TestMirrorChangesCoverTheCatalog(t *testing.T) {
	for _, op := range ops.Catalog() {
		require.Equal(t, op.Changes, adminChanges[op.Name] != nil, op.Name)
	}
}

// administer runs every command of adminChanges in a random order. The mirror sees some at once, and others together, after
// a pause or a fault.
func (w *mirrored) administer() {
	names := slices.Sorted(maps.Keys(adminChanges))
	w.rnd.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	w.commands = nil
	for _, name := range names {
		if slices.Contains(w.commands, name) && !strings.HasPrefix(name, "topic") && !strings.HasPrefix(name, "group") &&
			!strings.HasPrefix(name, "message") {
			continue // it was part of a longer task
		}
		w.prepareSource()
		switch w.rnd.IntN(8) {
		case 0:
			w.copy.repairAll()
			w.copy.strike()
		case 1:
			w.copy.repairAll()
			w.copy.admin("mirror pause", "m")
		}
		if adminChanges[name](w); w.has(guarded) && !slices.Contains(w.commands, name) {
			w.fatalf("coverage: the task of %q does not run it", name)
		}
		if w.rnd.IntN(3) == 0 {
			w.reconcile()
		}
	}
	w.reconcile()
}

// run makes one attempt at a command. Words that begin with -- are flags, by their names in JSON.
func (w *world) run(name string, words ...string) (result any, warnings []string, err error) {
	catalog := ops.Catalog()
	op := catalog[slices.IndexFunc(catalog, func(op ops.Operation) bool { return op.Name == name })]
	args := op.NewArgs()
	params := ops.Params(args)
	for _, word := range words {
		takes := func(p ops.Param) bool { return p.Arg != "" && p.String() == "" }
		if flag, ok := strings.CutPrefix(word, "--"); ok {
			flag, word, _ = strings.Cut(flag, "=")
			takes = func(p ops.Param) bool { return p.Name == flag }
		}
		sure(0, params[slices.IndexFunc(params, takes)].Set(word))
	}
	c := ops.NewClient(w.observerMachine.newProcess(), time.Minute)
	defer c.Close()
	s := ops.NewSession(ops.Target{Client: c, NameServers: []string{w.nameServer()}, User: w.credentials()})
	result, err = op.Run(w.t.Context(), s, args)
	if plan, ok := result.(*ops.Plan); ok {
		err = plan.Run(w.t.Context(), nil)
	}
	warnings, _ = s.Warnings()
	return result, warnings, err
}

func (r *rig) nameServer() string {
	if r.source != nil {
		return targetNameServer
	}
	return sourceNameServer
}

// admin repeats a command until it succeeds, as an operator would.
func (w *world) admin(name string, words ...string) {
	w.await(name+" succeeds", func() bool {
		_, _, err := w.run(name, words...)
		w.note("admin -n %s %s %v: %v", w.nameServer(), name, words, err)
		return err == nil
	})
	w.commands = append(w.commands, name)
	elapse(10 * time.Millisecond)
}

func (w *mirrored) newTopicName() string { return fmt.Sprint(changingTopic, w.rnd.Uint32()) }

// prepareSource brings back the topic and the group if they were deleted, and adds messages.
func (w *mirrored) prepareSource() {
	master := w.awaitService()
	has := w.tablesOf(master)
	if has["topic "+changingTopic] == "" {
		w.admin("topic create", changingTopic, fmt.Sprint("--queues=", 1+w.rnd.IntN(3)))
	}
	if has["group "+changingGroup] == "" {
		w.admin("group create", changingGroup)
	}
	w.admin("message send", changingTopic, w.newMessage(plain, changingTopic, 0).body)
	if h, _ := stored(w.sendAtSource()); w.rnd.IntN(2) == 0 || has[offsetKey(changingGroup, slot{topic: changingTopic})] == "" {
		w.must(master, commit(changingGroup, slot{changingTopic, 0, h.QueueOffset}))
	}
}

func (w *mirrored) sendAtSource() *codec.Command {
	defer elapse(10 * time.Millisecond)
	return w.must(w.awaitMaster(), w.newMessage(plain, changingTopic, 0).request())
}

func (w *mirrored) addDeadLetter() {
	_, at := stored(w.sendAtSource())
	w.must(w.awaitMaster(), request(codec.ReqConsumerSendMsgBack,
		&codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: changingGroup, DelayLevel: -1}, nil))
	elapse(10 * time.Millisecond)
}

func (w *mirrored) updateTopic() {
	update := func(flags ...string) { w.admin("topic update", append(flags, changingTopic)...) }
	update(pick(w.rnd, "--order=true", "--attributes=reserve.time=500", "--attributes="+rate.SendRate+"=5000"), "--queues=3")
	w.admin("message send", changingTopic, "in the last queue", "--queue=2")
	switch w.rnd.IntN(4) {
	case 0:
		update("--queues=2", "--noDrain=true")
	case 1:
		update(pick(w.rnd, "--perm=R", "--perm=W"))
		w.sendAtSource()
		w.expectTruth()
		w.expectPermissionShown()
		update("--perm=RW")
	default:
		elapse(4 * time.Second) // for delayed messages
		for key := range w.tablesOf(w.awaitMaster()) {
			if name, ok := strings.CutPrefix(key, "group "); ok && strings.HasPrefix(name, changingGroup) {
				w.admin("group reset", name, changingTopic, "--to=latest")
			}
		}
		update("--queues=1")
	}
}

func (w *mirrored) resumeTransaction() {
	w.admin("config set", "transactionCheckMax", "1")
	master, producer := w.awaitMaster(), w.newSession(w.observerMachine, "undecided")
	defer producer.client.Close()
	producer.callAt(master, producerHeartbeat())
	m := w.add(w.newMessage(half, changingTopic, 0))
	m.decision = codec.SysFlagTransactionCommit
	w.must(master, m.request())
	var given ops.Transaction
	w.await("the transaction is given up", func() bool {
		if list, _, err := w.run("transaction list"); err == nil {
			for _, given = range list.(*ops.Page[ops.Transaction]).Items {
				if given.GivenUp {
					break
				}
			}
		}
		return given.GivenUp
	})
	w.admin("config set", "transactionCheckMax", "1000")
	w.admin("transaction resume", given.OffsetID)
	w.await("the transaction is committed", func() bool {
		producer.answerChecks(master, func(string) int32 { return m.decision })
		return slices.ContainsFunc(w.readQueue(master, codec.ToolsConsumerGroup, slot{topic: changingTopic}),
			func(d delivery) bool { return d.body == m.body })
	})
}

// changeUser changes an application's user, first at the source only. Then it takes the mirror's own login away.
func (w *mirrored) changeUser() {
	if !w.has(guarded) {
		return
	}
	for _, words := range [][]string{
		{"user create", "app", "--password=hush-app"}, {"policy set", "app", "Topic:*", "Pub"},
		{"user update", "app", pick(w.rnd, "--disabled=true", "--super=true", "--password=hush-other")}, {"user delete", "app"},
	} {
		w.admin(words[0], words[1:]...)
		w.expectTruth()
		w.copy.admin(words[0], words[1:]...)
		w.reconcile()
	}
	const user, password = "copier", "hush-copier"
	root := w.credentials()
	w.admin("user create", user, "--password="+password, "--super=true")
	w.copy.repairAll()
	w.copy.admin("mirror resume", "m", "--sourceAccessKey="+user, "--sourceSecretKey="+password)
	w.admin("policy set", user, "Topic:*", "All")
	w.admin("user update", user, pick(w.rnd, "--disabled=true", "--super=false", "--password=hush-other"))
	w.admin("policy delete", user, "Topic:*")
	w.sendAtSource()
	w.expectTruth()
	w.admin("user delete", user)
	w.copy.admin("mirror resume", "m", "--sourceAccessKey="+root.AccessKey, "--sourceSecretKey="+root.SecretKey)
}

// startLoneBroker starts a broker group without replicas.
func (w *world) startLoneBroker(name, nameServer string) (m *machine, stop func()) {
	r := &rig{t: w.t, rnd: w.rnd, net: w.net, began: w.began, source: w.source,
		settings: fmt.Sprintf("enableControllerMode=false\nbrokerId=0\nbrokerName=%s\nnamesrvAddr=%s\n", name, nameServer)}
	if w.has(guarded) {
		r.settings += guarded
	}
	m = r.newMachine("lone", 50, brokerPort)
	m.start()
	elapse(time.Second)
	return m, func() { m.stop(); r.dying.Wait() }
}

func (w *mirrored) addAndRetireBroker() {
	_, stop := w.startLoneBroker("broker-b", w.nameServer())
	defer stop()
	w.admin("broker join", "broker-b", "--grace=1s", "--topics="+changingTopic, "--skipOrdered=true")
	w.expectTruth()
	w.admin("broker retire", "broker-b", "--grace=1s", "--wait=30s")
}

// mirrorThirdSite has the source take a topic over from elsewhere, so that the mirrors form a chain.
func (w *mirrored) mirrorThirdSite() {
	ns, name, user := w.startNameServerOn(42), w.newTopicName(), w.credentials()
	defer ns.end(false)
	third, stop := w.startLoneBroker(brokerName, ns.addr())
	defer stop()
	w.must(third, putTopic(name, 1))
	for _, words := range [][]string{
		{"create", "--from=" + ns.addr(), "--sourceAccessKey=" + user.AccessKey, "--sourceSecretKey=" + user.SecretKey},
		{"pause"}, {"resume"}, {"promote"},
	} {
		w.must(third, w.newMessage(plain, name, 0).request())
		w.admin("mirror "+words[0], append(words[1:], "third")...)
	}
	w.admin("mirror delete", "third")
	w.admin("message send", name, "after the move")
}
