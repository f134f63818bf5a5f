package group

import (
	"fmt"
	"strings"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

const (
	commitGroup = "commits"
	resetGroup  = "resets"
	// policyUser is the subject of the policies that change.
	policyUser = "reader"
)

// committer commits and resets offsets in a topic that is full.
type committer struct {
	*world
	*session
}

func (c *committer) step() {
	rnd := c.session.rnd
	to := slot{orderedTopic, 0, codec.QueueOffset(rnd.IntN(orderedCount))}
	group := fmt.Sprint(pick(rnd, commitGroup, resetGroup), rnd.IntN(2))
	req, what := commit(group, to), "commit"
	if strings.HasPrefix(group, resetGroup) {
		if rnd.IntN(2) == 0 {
			req, what = reset(group, to), "reset"
		} else {
			c.call(pull(group, slot{orderedTopic, 0, orderedCount}), "pull as "+group) // learns of the last reset
		}
	}
	answer := c.call(req, fmt.Sprint(what, " ", group, " to ", to.offset))
	// A commit that a reset overrules succeeds with a remark.
	c.wrote(offsetKey(group, to), fmt.Sprint(to.offset), succeeded(answer) && answer.Remark == "")
}

// administrator creates, changes and deletes topics, groups, request modes, users and policies.
type administrator struct {
	*world
	*session
	counter int
	// stored are the acknowledged messages of the topics that come and go, and gone those that were deleted
	// with them or purged.
	stored map[string][]string
	gone   map[string]bool
}

func (a *administrator) step() {
	a.counter++
	changes := []func(name string, remove bool){a.changeTopic, a.changeGroup, a.changeMode, a.purgeTopic}
	if a.has(guarded) {
		changes = append(changes, a.changeUser, a.changePolicy)
	}
	rnd := a.session.rnd
	pick(rnd, changes...)(fmt.Sprint("passing", rnd.IntN(2)), rnd.IntN(3) == 0)
}

// change sends a request that sets a key, and reports whether it was acknowledged.
func (a *administrator) change(req *codec.Command, key string, value any) bool {
	answer := a.call(req, fmt.Sprintf("set %s to %q", key, fmt.Sprint(value)))
	ok := succeeded(answer) && (req.Code != codec.ReqUpdateConsumerOffset || answer.Remark == "")
	a.wrote(key, fmt.Sprint(value), ok)
	return ok
}

// remove deletes a topic or a group, and with it an offset.
func (a *administrator) remove(req *codec.Command, key, offset string) bool {
	a.wrote(offset, "", false)
	before := a.entry(key)
	ok := a.change(req, key, "")
	if ok && !before.allows("") {
		a.wrote(offset, "", true)
	}
	return ok
}

// attributesOf lets one of the topics that come and go outlast the log.
func (a *administrator) attributesOf(name string) string {
	if a.reserve && name == "passing0" {
		return longReserve
	}
	return ""
}

func (a *administrator) changeTopic(name string, remove bool) {
	first := slot{topic: name}
	key, offset := "topic "+name, offsetKey(pullGroup, first)
	if remove {
		if a.remove(deleteTopic(name), key, offset) {
			for _, body := range a.stored[name] {
				a.gone[body] = true
			}
		}
		a.stored[name] = nil
		return
	}
	if count := 1 + a.counter%8; !a.change(putTopicWith(name, count, a.attributesOf(name)), key, count) {
		return
	}
	m := a.newMessage(plain, name, 0)
	if answer := a.call(m.request(), "send "+m.body+" to "+name); succeeded(answer) {
		h, _ := stored(answer)
		a.stored[name], first.offset = append(a.stored[name], m.body), h.QueueOffset+1
		a.change(commit(pullGroup, first), offset, first.offset)
	}
}

// purgeTopic names the messages as `topic purge` does, so a request that arrives late must spare the newer ones.
func (a *administrator) purgeTopic(name string, _ bool) {
	var loss insight.Loss
	preview := request(codec.ReqPreviewLoss, &insight.LossHeader{Topic: name, Before: insight.Everything}, nil)
	if !decoded(a.call(preview, "preview the purge of "+name), &loss) {
		a.changeTopic(name, false)
		return
	}
	req := request(codec.ReqPurgeTopic, &insight.PurgeHeader{Topic: name, Before: loss.Before, All: loss.All}, nil)
	if succeeded(a.call(req, "purge "+name)) {
		for _, body := range a.stored[name] {
			a.gone[body] = true
		}
	}
	a.stored[name] = nil
	a.changeTopic(name, false)
}

func (a *administrator) changeGroup(name string, remove bool) {
	to := slot{orderedTopic, 0, codec.QueueOffset(a.counter % orderedCount)}
	if remove {
		a.remove(deleteGroup(name), "group "+name, offsetKey(name, to))
	} else if a.change(putGroup(name, a.counter), "group "+name, a.counter) {
		a.change(commit(name, to), offsetKey(name, to), to.offset)
	}
}

func (a *administrator) changeMode(string, bool) {
	group := fmt.Sprint(commitGroup, a.counter%2)
	a.change(putMode(group, orderedTopic, a.counter), "mode "+orderedTopic+"@"+group, a.counter)
}

func (a *administrator) changeUser(name string, remove bool) {
	key, password := "user "+name, fmt.Sprint("hush-", a.counter)
	switch {
	case remove:
		a.change(deleteUser(name), key, "")
	case a.entry(key).value == "":
		a.change(putUser(codec.ReqAuthCreateUser, name, password), key, password)
	default:
		a.change(putUser(codec.ReqAuthUpdateUser, name, password), key, password)
	}
}

func (a *administrator) changePolicy(name string, remove bool) {
	key := "policy User:" + policyUser + " Topic:" + name
	if remove {
		a.change(deletePolicy(policyUser, name), key, "")
		return
	}
	source := fmt.Sprint("127.0.1.", a.counter%250)
	a.change(putPolicy(policyUser, name, source), key, source)
}

// audit reads the topics that come and go. doubted are those for which a deletion has failed.
func (a *administrator) audit(master *machine, doubted map[string]bool) {
	for name, bodies := range a.stored {
		found := map[string]bool{}
		for _, d := range a.readQueue(master, pullGroup, slot{topic: name}) {
			if found[d.body] = true; a.gone[d.body] {
				a.failf("came back: %s of the deleted or purged topic %s", d.body, name)
			}
		}
		for _, body := range bodies {
			if !found[body] && !doubted[name] {
				a.failf("message lost: %s of the topic %s", body, name)
			}
		}
		if doubted[name] {
			a.stored[name] = nil
		}
	}
}

// passwordOf returns the candidate that the broker accepts for a user.
func (r *rig) passwordOf(m *machine, name string, candidates []string) string {
	for _, password := range candidates {
		s := r.newSessionAs(r.observerMachine, name, client.Credentials{AccessKey: name, SecretKey: password})
		if password != "" && succeeded(s.callAt(m, request(codec.ReqGetBrokerEpochCache, nil, nil))) {
			return password
		}
	}
	return "another password"
}
