package pop_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// tracked is what changesModel knows of a message.
type tracked struct {
	name, key string
	queue, at int
	done      bool
	pulled    bool // only a commit says that it is done
	unordered bool // it may return through the retry topic
	repeats   bool // it may come although it is done
}

// changesModel follows the group g in the topic T through routine changes.
type changesModel struct {
	b       *Instance
	queues  [2][]*tracked
	byName  map[string]*tracked
	visible int  // queues
	ranked  bool // T is a priority topic
	held    []Popped
	story   []string
	fault   string
}

// change is a step with the number that decides its details.
type change struct {
	name string
	n    int
}

const modelInvisible = 8 * time.Second

// TestSequencesOfChanges checks that every message arrives, in the order of its key, that none returns after its ack unless
// the group is moved, and that the lag is what then arrives.
func TestSequencesOfChanges(t *testing.T) {
	seeds := uint64(200)
	if testing.Short() || RaceEnabled {
		seeds = 20
	}
	for seed := range seeds + seeds/5 {
		m := runChanges(t, drawChanges(seed), seed >= seeds)
		require.Empty(t, m.fault, "seed %d: %s", seed, m.story)
	}
}

func drawChanges(seed uint64) []change {
	r := rand.New(rand.NewPCG(seed, 0))
	rare := strings.Fields("pull pull pop commit ordered scope reset rewind clone group topic resize hide restart pause expire")
	names := []string{"send", "ack", "ack", "kill", []string{"pop", "ordered", "ordered"}[r.IntN(3)]}
	for range 4 {
		names = append(names, rare[r.IntN(len(rare))])
	}
	list := []change{{"scope", r.IntN(2)}, {"send", r.IntN(1000)}}
	for range 25 {
		list = append(list, change{names[r.IntN(len(names))], r.IntN(1000)})
	}
	return append(list, change{"drain", r.IntN(2)})
}

func runChanges(t *testing.T, list []change, ranked bool) *changesModel {
	m := &changesModel{byName: map[string]*tracked{}, ranked: ranked}
	synctest.Test(t, func(t *testing.T) {
		m.b = StartPopBroker(t, fmt.Sprintf("useSeparateRetryQueue=%t\n", ranked))
		m.resize(2)
		m.b.CreateGroup("g", nil)
		m.b.CreateGroup("other", nil)
		for i := 0; i < len(list) && m.fault == ""; i++ {
			m.tell("\n" + list[i].name)
			m.step(list[i])
			Elapse(10 * time.Millisecond)
		}
	})
	return m
}

func (m *changesModel) tell(what any) { m.story = append(m.story, fmt.Sprint(what)) }

func (m *changesModel) check(ok bool, format string, args ...any) {
	if !ok && m.fault == "" {
		m.fault = fmt.Sprintf(format, args...)
	}
}

func (m *changesModel) step(c change) {
	b, r := m.b, rand.New(rand.NewPCG(uint64(c.n), 1))
	id := r.IntN(5) / 4 % m.visible
	if m.ranked {
		id = r.IntN(m.visible)
	}
	switch c.name {
	case "send":
		for range 2 + r.IntN(5) {
			msg := &tracked{key: string(rune('a' + r.IntN(3))), queue: id, at: len(m.queues[id])}
			props, to := codec.PropShardingKey+"\x01"+msg.key, id
			if m.ranked { // the last queue also takes the higher priorities
				msg.key, props, to = "", fmt.Sprint(codec.PropPriority, "\x01", id+(id+1)/m.visible*r.IntN(3)), 0
			}
			msg.name = fmt.Sprintf("%s%d@%d/%d", msg.key, len(m.byName), id, msg.at)
			m.queues[id], m.byName[msg.name] = append(m.queues[id], msg), msg
			b.MustSend("T", to, props, msg.name)
			m.tell(msg.name)
		}
	case "pop", "ordered":
		for range m.pop(id, 1+r.IntN(4), c.name == "ordered") {
			if r.IntN(2) == 0 {
				m.ack(r.IntN(len(m.held)))
			}
		}
	case "ack":
		if len(m.held) > 0 {
			m.ack(r.IntN(len(m.held)))
		}
	case "pull":
		m.pull(id, 1+r.IntN(3))
	case "scope":
		m.tell(c.n % 2)
		b.SetOrderScope([]string{"queue", "key"}[c.n%2])
	case "reset":
		at := m.move(id, r.IntN(len(m.queues[id])+1))
		b.MustCall(codec.ReqInvokeBrokerToResetOffset,
			&codec.ResetOffsetRequestHeader{Group: "g", Topic: "T", QueueID: int32(id), Offset: &at}, nil)
	case "commit": // by a tool
		at := r.IntN(len(m.queues[id]) + 1)
		if int64(at) < b.OffsetOfGroup("g", "T", int32(id)) {
			if b.Commit("g", "T", int32(id), codec.QueueOffset(at)); b.OffsetOfGroup("g", "T", int32(id)) == int64(at) {
				m.move(id, at)
				Elapse(11 * time.Second) // until it is saved
			}
		}
	case "rewind":
		for id := range m.visible {
			m.move(id, 0)
		}
		b.MustCall(codec.ReqInvokeBrokerToResetOffset, &codec.ResetOffsetRequestHeader{Group: "g", Topic: "T", QueueID: -1}, nil)
	case "clone":
		m.resize(2)
		for id, q := range m.queues {
			b.Commit("other", "T", int32(id), m.move(id, r.IntN(len(q)+1)))
		}
		b.MustCall(codec.ReqCloneGroupOffset,
			&codec.CloneGroupOffsetRequestHeader{SrcGroup: "other", DestGroup: "g", Topic: "T", Offline: true}, nil)
	case "group":
		b.MustCall(codec.ReqDeleteSubscriptionGroup,
			&codec.DeleteSubscriptionGroupRequestHeader{GroupName: "g", CleanOffset: true}, nil)
		b.RemoveTopic(codec.PopRetryTopicV1("T", "g"))
		m.step(change{"scope", c.n})
		m.move(0, 0)
		m.move(1, 0)
	case "topic":
		b.RemoveTopic("T")
		for _, msg := range m.byName {
			msg.done, msg.repeats, msg.pulled = true, false, false
		}
		m.queues, m.held = [2][]*tracked{}, nil
		m.resize(1 + c.n%2)
	case "resize":
		m.resize(3 - m.visible)
	case "hide":
		b.CreateTopic("T", int32(m.visible), codec.PermWrite)
		Elapse(modelInvisible + 2*time.Second)
		m.resize(m.visible)
	case "restart":
		m.b = b.Restart()
	case "kill":
		m.b = b.Kill()
		for _, msg := range m.byName {
			msg.repeats = msg.repeats || msg.pulled
		}
	case "pause":
		Elapse(time.Duration(c.n) * 6 * time.Millisecond)
	case "expire":
		Elapse(modelInvisible + 2*time.Second)
	case "drain":
		m.drain(c.n == 1)
	}
}

func (m *changesModel) resize(n int) {
	m.visible = n
	if m.ranked {
		Permitted(m.b.T, m.b.Do(TopicRequest("T", int32(n), 6, "+message.type=PRIORITY")))
	} else {
		m.b.CreateTopic("T", int32(n), 6)
	}
}

// move has the group begin a queue at an offset. Open messages of unordered pops still return.
func (m *changesModel) move(id, at int) codec.QueueOffset {
	m.tell(fmt.Sprint(id, "/", at))
	for i, msg := range m.queues[id] {
		msg.repeats = msg.unordered && (msg.repeats || !msg.done)
		msg.done, msg.pulled = i < at, false
	}
	m.held = slices.DeleteFunc(m.held, func(p Popped) bool { return m.byName[p.Body].queue == id })
	return codec.QueueOffset(at)
}

// pull consumes from the group's offset on. The acks beyond that are unknown to a pull consumer.
func (m *changesModel) pull(id, most int) {
	got, _ := m.b.PullOn(id, codec.QueueOffset(max(m.b.OffsetOfGroup("g", "T", int32(id)), 0)))
	for _, name := range got[:min(most, len(got))] {
		m.tell(name)
		msg := m.byName[name]
		msg.done, msg.pulled = true, true
		for _, later := range m.queues[id][msg.at:] {
			later.repeats = later.repeats || later.unordered || later != msg && later.done
		}
		m.b.Commit("g", "T", int32(id), codec.QueueOffset(msg.at+1))
	}
	m.held = slices.DeleteFunc(m.held, func(p Popped) bool { return p.Receipt.ReviveQID == codec.PopOrderReviveQueue })
}

func (m *changesModel) pop(id, most int, ordered bool) int {
	if m.ranked && !ordered {
		id = -1
	}
	got, _ := PopAnswer(m.b.T, m.b.Do(PopRequest("T", id, most, modelInvisible, 0,
		func(h *codec.PopMessageRequestHeader) { h.Order = ordered })))
	for i, p := range got {
		m.tell(p.Body)
		msg := m.byName[p.Body]
		m.check(!msg.done || msg.repeats, "done, but returns: %s", msg.name)
		m.held = append(m.held, p)
		msg.repeats = msg.repeats || slices.ContainsFunc(m.held, func(old Popped) bool { // it is open in both ways
			return old.Body == p.Body && (old.Receipt.ReviveQID == codec.PopOrderReviveQueue) != ordered
		})
		if m.ranked && !ordered && i > 0 && p.Topic == got[i-1].Topic {
			m.check(msg.queue <= m.byName[got[i-1].Body].queue, "out of priority: %s after %s", msg.name, got[i-1].Body)
		}
		msg.unordered = msg.unordered || !ordered
		for _, other := range m.queues[msg.queue] {
			later := other.at > msg.at || ordered && p.Topic != "T" && other.unordered // retries have their own order
			if other.key == msg.key && later && other.done {
				other.repeats = true
			} else if other.key == msg.key && other.at < msg.at && !other.done && !other.unordered && !msg.unordered {
				m.check(slices.Contains(PopTexts(got[:i]), other.name), "out of order: %s before %s", msg.name, other.name)
			}
		}
	}
	return len(got)
}

func (m *changesModel) ack(i int) {
	p := m.held[i]
	if m.held = slices.Delete(m.held, i, i+1); m.b.Ack(p).Code == codec.RespSuccess {
		m.tell("+" + p.Body)
		m.byName[p.Body].done = true
	}
}

func (m *changesModel) drain(ordered bool) {
	m.tell(ordered)
	m.resize(2)
	lag, arrived := m.b.LagOf("g"), int64(0)
	known := m.b.OffsetOfGroup("g", "T", 0) >= 0
	Elapse(modelInvisible + 3*time.Second)
	for m.held = nil; m.fault == "" && m.pop(0, 32, ordered)+m.pop(1, 32, ordered) > 0; Elapse(time.Millisecond) {
		for ; len(m.held) > 0; arrived++ {
			m.ack(0)
		}
	}
	for _, msg := range m.byName {
		m.check(msg.done, "lost: %s", msg.name)
		known = known && !msg.repeats
	}
	m.check(!known || lag == arrived, "wrong lag: %d, but %d arrived", lag, arrived)
	m.check(m.b.LagOf("g") == 0, "lag remains: %d", m.b.LagOf("g"))
}
