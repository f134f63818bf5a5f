package grpcserver

import (
	"cmp"
	"strings"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"skylark/codec"
)

// sharedWarningInterval is the least time between two warnings of topics that namespaces share.
const sharedWarningInterval = time.Minute

// names are a request's topic and group as brokers know them.
type names struct {
	topic, group string
	namespace    string // that they were put into, or ""
}

// splitKind separates the prefix of a retry or dead letter topic, which stands before a namespace.
func splitKind(name string) (prefix, rest string) {
	for _, prefix := range [...]string{codec.RetryTopicPrefix, codec.DLQTopicPrefix} {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			return prefix, rest
		}
	}
	return "", name
}

// qualify returns a name as remoting clients of a namespace spell it.
func qualify(namespace, name string) string {
	prefix, rest := splitKind(name)
	if namespace == "" || name == "" || strings.HasPrefix(rest, namespace+"%") {
		return name
	}
	return prefix + namespace + "%" + rest
}

// unqualify returns a topic as the clients of a namespace spell it.
// Any other name with a % stays whole, because the ack must name the same topic.
func unqualify(namespace, topic string) (inNamespace, name string) {
	prefix, rest := splitKind(topic)
	if rest, ok := strings.CutPrefix(rest, namespace+"%"); ok && namespace != "" {
		return namespace, prefix + rest
	}
	return "", topic
}

// resolve is resolveIn for the resources of a request. group may be nil.
func (s *Server) resolve(c *call, topic, group *v2.Resource) (names, error) {
	return s.resolveIn(c, cmp.Or(topic.GetResourceNamespace(), group.GetResourceNamespace()), topic.GetName(), group.GetName())
}

// resolveIn puts a topic and a group into a namespace if that has the topic. Otherwise all namespaces share them, as in
// Java. It checks neither names nor rights.
func (s *Server) resolveIn(c *call, namespace, topic, group string) (names, error) {
	qualified := qualify(namespace, topic)
	if qualified == topic || checkTopicName(topic) != nil {
		return names{topic: topic, group: group}, nil
	}
	if codec.ValidateTopic(qualified) == nil {
		exists, err := s.o.Backend.Shadowed(c.ctx, topic, qualified)
		if exists || err != nil {
			return names{qualified, qualify(namespace, group), namespace}, err
		}
	}
	if now, next := time.Now().UnixMilli(), s.nextSharedWarning.Load(); now >= next &&
		s.nextSharedWarning.CompareAndSwap(next, now+sharedWarningInterval.Milliseconds()) {
		s.o.Log.Warn("the namespace has no such topic, so its clients share the plain one with all others; create the "+
			"qualified topic to isolate them", "topic", topic, "qualified", qualified[:min(len(qualified), 300)], "remote", c.Remote)
	}
	return names{topic: topic, group: group}, nil
}

// namespaceMark stands before a number in a receipt or a transaction id whose topic is that of the client's namespace.
// A handle keeps its topic, even if the namespace has got one of that name since. Java reads the mark as a sign.
const namespaceMark = "+"

// namesOfHandle is resolveIn for a request that carries a receipt or a transaction id.
func namesOfHandle(marked bool, namespace, topic, group string) names {
	if !marked {
		return names{topic: topic, group: group}
	}
	return names{qualify(namespace, topic), qualify(namespace, group), namespace}
}

// namesOfReceipt checks the names and the caller's rights too.
func (c *call) namesOfReceipt(handle string, topic, group *v2.Resource) (names, error) {
	n := namesOfHandle(strings.HasPrefix(handle, namespaceMark),
		cmp.Or(topic.GetResourceNamespace(), group.GetResourceNamespace()), topic.GetName(), group.GetName())
	return n, c.mayConsume(n.topic, n.group)
}

// consumed resolves the topic and the group of a consumer's request, and checks them and the caller's rights.
func (s *Server) consumed(c *call, topic, group *v2.Resource) (names, error) {
	n, err := s.resolve(c, topic, group)
	if err != nil {
		return n, err
	}
	return n, c.mayConsume(n.topic, n.group)
}

// published is consumed for a producer's request.
func (s *Server) published(c *call, topic *v2.Resource) (string, error) {
	n, err := s.resolve(c, topic, nil)
	if err != nil {
		return "", err
	}
	return n.topic, c.mayPublish(n.topic)
}
