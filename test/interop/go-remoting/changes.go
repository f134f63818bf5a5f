package main

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
)

// changeScenarios take each kind of consumer through the routine changes, which the program skylark makes.
func changeScenarios(skylark string) (list []scenario) {
	broadcast := consumer.WithConsumerModel(consumer.BroadCasting)
	for kind, option := range map[string]consumer.Option{"push": consumer.WithConsumerOrder(false),
		"orderly": consumer.WithConsumerOrder(true), "broadcast": broadcast,
		"poll": consumer.WithConsumerModel(consumer.Clustering), "poll-broadcast": broadcast} {
		polls := strings.HasPrefix(kind, "poll")
		for name, change := range map[string]func(*changing){"visitor": (*changing).visitor, "resize": (*changing).resize,
			"again": (*changing).makeTopicAgain, "reset": (*changing).reset} {
			list = append(list, scenario{"change-" + kind + "-" + name, 5 * time.Minute, func(s *scope) string {
				c := &changing{scope: s, skylark: skylark, topic: s.topic(2), group: s.id("GID"), option: option}
				if polls {
					c.poll(c.topic)
				} else {
					c.member = c.join("A")
				}
				c.expect(c.send("first", 4))
				change(c)
				return "nothing missed"
			}})
		}
		list = append(list, scenario{"change-" + kind + "-late", 5 * time.Minute, func(s *scope) string {
			(&changing{scope: s, topic: s.id("T"), group: s.id("GID"), option: option}).lateTopic(polls)
			return "each once"
		}})
	}
	return append(list, scenario{"change-broadcast-grown", 5 * time.Minute, func(s *scope) string {
		(&changing{scope: s, skylark: skylark, topic: s.topic(1), group: s.id("GID"), option: broadcast}).growMeanwhile()
		return "nothing missed"
	}})
}

// poll makes the member a pull consumer.
func (c *changing) poll(topic string) rocketmq.PullConsumer {
	c.member = &received{}
	p := c.pullConsumer(topic, c.option, consumer.WithGroupName(c.group),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromLastOffset))
	ctx, cancel := context.WithCancel(context.Background())
	c.later(cancel)
	go func() {
		for ctx.Err() == nil {
			if batch, err := p.Poll(ctx, time.Second); err == nil {
				c.member.take(batch.GetMsgList())
				p.ACK(ctx, batch, consumer.ConsumeSuccess)
			}
		}
	}()
	return p
}

type changing struct {
	*scope
	skylark, topic, group string
	option                consumer.Option
	member                *received
}

func (c *changing) join(tag string) *received {
	return c.collect(c.group, c.topic, consumer.MessageSelector{Type: consumer.TAG, Expression: tag}, c.option)
}

// send uses a new producer, which has the present route.
func (c *changing) send(prefix string, n int) (bodies []string) {
	for i := range send(c.producer(), c.topic, "A", prefix, n) {
		bodies = append(bodies, fmt.Sprint(prefix, i))
	}
	return bodies
}

func (c *changing) expect(bodies []string) {
	until(2*time.Minute, "all messages", func() bool {
		bodies = slices.DeleteFunc(bodies, func(body string) bool { return slices.Contains(c.member.set(), body) })
		return len(bodies) == 0
	}, func() string { return fmt.Sprint("missed: ", bodies) })
}

func (c *changing) admin(verb string, flags ...string) {
	c.run(append([]string{"topic", verb, c.topic}, flags...)...)
}

func (c *changing) run(args ...string) {
	args = append([]string{"admin", "-n", strings.Join(namesrv, ";")}, args...)
	out, err := exec.Command(c.skylark, args...).CombinedOutput()
	check(err == nil, "%v: %s", err, out)
}

func (c *changing) visitor() {
	must(c.join("B").c.Shutdown())
	c.expect(c.send("after", 8))
}

// lateTopic subscribes after Start, which refuses a topic without a route. The member starts at the end of its queues.
func (c *changing) lateTopic(polls bool) {
	if polls {
		must(c.poll(c.scope.topic(1)).Subscribe(c.topic, all))
	} else {
		c.member = &received{c: c.consumer(c.group, c.option, consumer.WithConsumeFromWhere(consumer.ConsumeFromLastOffset))}
		must(c.member.c.Start())
		c.member.subscribe(c.topic, all)
	}
	c.create(c.topic, 2)
	c.expect(c.send("first", 8))
	c.expect(c.send("after", 4))
	check(c.member.size() == 12, "%d deliveries of %v", c.member.size(), c.member.set())
}

func (c *changing) resize() {
	c.admin("update", "-q", "4")
	c.expect(c.send("more", 8))
	unread := c.send("unread", 8)
	c.admin("update", "-q", "1", "-y")
	c.expect(unread)
}

// growMeanwhile adds queues while a member is down that starts at the end, and keeps its client id and offset file.
func (c *changing) growMeanwhile() {
	start := func() {
		c.member = c.collect(c.group, c.topic, all, c.option, consumer.WithInstance(c.group),
			consumer.WithConsumeFromWhere(consumer.ConsumeFromLastOffset))
	}
	start()
	c.expect(c.send("first", 2))
	must(c.member.c.Shutdown())
	c.admin("update", "-q", "3")
	meanwhile := c.send("meanwhile", 9)
	start()
	c.expect(meanwhile)
}

func (c *changing) reset() {
	read := c.member.set()
	c.member.mu.Lock()
	c.member.msgs, c.member.at = nil, nil
	c.member.mu.Unlock()
	c.run("group", "reset", c.group, c.topic, "--to", "earliest", "-y")
	c.expect(append(read, c.send("after", 4)...))
}

func (c *changing) makeTopicAgain() {
	c.admin("delete", "-y")
	c.create(c.topic, 2)
	c.expect(c.send("again", 12))
}
