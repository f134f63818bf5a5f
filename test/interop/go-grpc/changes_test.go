package sdk

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
)

// change runs admin commands of the program CHANGE_WITH. TOPIC and GROUP stand for those of the scenario name.
func change(t *testing.T, name string, commands ...string) {
	t.Helper()
	topic, group := namesOf(name)
	names := strings.NewReplacer("TOPIC", topic, "GROUP", group)
	for _, command := range commands {
		args := strings.Fields("admin " + names.Replace(command))
		if out, err := exec.Command(os.Getenv("CHANGE_WITH"), args...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
	}
}

func (s *scenario) sendSeveral(prefix string) (bodies []string) {
	for i := range 8 {
		bodies = append(bodies, fmt.Sprint(prefix, i))
	}
	s.sendTagged(bodies...)
	return bodies
}

func TestChangesOfATopic(t *testing.T) {
	const name = "changes"
	change(t, name, "topic create TOPIC -q 2", "group create GROUP")
	s := begin(t, name)
	accepted := s.listen(1)
	expect := func(bodies []string) {
		t.Helper()
		for missing, end := slices.Clone(bodies), time.After(waitLimit); len(missing) > 0; {
			select {
			case got := <-accepted:
				missing = slices.DeleteFunc(missing, func(text string) bool { return text == got })
			case <-end:
				t.Fatalf("%v did not arrive", missing)
			}
		}
	}
	expect(s.sendSeveral("first"))
	change(t, name, "topic update TOPIC -q 4")
	s.startProducer()
	expect(s.sendSeveral("more"))
	unread := s.sendSeveral("unread")
	change(t, name, "topic update TOPIC -q 1 --grace 0s -y")
	expect(append(unread, s.sendSeveral("fewer")...))
	change(t, name, "topic delete TOPIC -y", "topic create TOPIC -q 2")
	again := s.sendSeveral("again")
	expect(again)
	change(t, name, "group reset GROUP -t TOPIC --to earliest -y")
	expect(again)
}

// Each member has its own filter, the visitor's does not stay, and a reset recovers what was passed over.
func TestChangesOfFilters(t *testing.T) {
	const name = "filters"
	change(t, name, "topic create TOPIC -q 1", "group create GROUP")
	s := begin(t, name)
	member := s.simple("A")
	s.sendTagged("A0")
	s.expectAt(member, "A0")
	visitor := s.simple("B")
	s.sendTagged("A1", "B1")
	s.expectAt(visitor, "B1")
	s.sendTagged("B2", "A2")
	s.expectAt(member, "A2")
	s.must(visitor.GracefulStop())
	s.sendTagged("B3", "A3")
	s.expectAt(member, "A3")
	change(t, name, "group reset GROUP -t TOPIC --to earliest -y")
	s.expectAt(member, "A0", "A1", "A2", "A3")
}

// The SDK needs a route to subscribe, so a running consumer adds a new topic after its first messages.
func TestChangesOfSubscriptions(t *testing.T) {
	const name = "late"
	change(t, name, "topic create TOPIC -q 1", "group create GROUP")
	s := begin(t, name)
	member, first := s.simple("*"), s.topic
	s.expectAt(member, s.sendSeveral("first")...)
	change(t, name, "topic create TOPIC_2 -q 4")
	s.topic += "_2"
	late := s.sendSeveral("late")
	s.must(member.Subscribe(s.topic, rmq.SUB_ALL))
	s.must(member.Unsubscribe(first))
	s.expectAt(member, late...)
}
