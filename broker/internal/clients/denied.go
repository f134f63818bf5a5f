package clients

import (
	"cmp"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/internal/shared/access"
	"skylark/internal/shared/insight"
)

// maxDenials bounds the denials in a response, and the topics of each.
const maxDenials = 16

// Denials checks the present rights of a group's members, and of those who have just tried to consume in it. While it has
// members, other users do not count: anybody with an account can be denied in any group's name.
func (svc *Service) Denials(group string, attempts map[*access.Caller][]string) []insight.Denial {
	members, users, registrants := svc.members.Get(group), map[string]bool{}, map[*access.Caller]bool{}
	if members != nil {
		for _, cl := range members.Clients() {
			if s := SessionOf(cl.Conn); s != nil {
				c := s.Registrant.Load()
				topics := slices.DeleteFunc(members.TopicsOf(cl.Conn), codec.IsRetryTopic)
				if len(topics) == 0 {
					topics = []string{""}
				}
				users[c.Name()], registrants[c], attempts[c] = true, true, append(attempts[c], topics...)
			}
		}
	}
	found := map[[2]string]insight.Denial{}
	for c, topics := range attempts {
		for _, topic := range topics {
			resource, denied := c.Lacks(topic, group)
			// An attempt with a member's former password was made before that member's restart.
			ours, served := registrants[c] || users[c.Name()] && resource != "", svc.serves(topic)
			if !denied || members != nil && (!ours || topic != "" && !served) {
				continue
			}
			d := found[[2]string{c.Name(), resource}]
			d.User, d.Resource, d.Member = c.Name(), resource, members != nil
			if served && len(d.Topics) < maxDenials && !slices.Contains(d.Topics, topic) {
				d.Topics = append(d.Topics, topic)
			}
			found[[2]string{d.User, resource}] = d
		}
	}
	list := slices.SortedFunc(maps.Values(found), func(a, b insight.Denial) int {
		return cmp.Or(cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.User, b.User))
	})
	return list[:min(len(list), maxDenials)]
}

// serves reports whether routes lead the consumers of a topic to this broker.
func (svc *Service) serves(topic string) bool {
	t := svc.o.Topics.Get(topic)
	return t != nil && t.Config.ReadQueueNums > 0 && t.Config.Perm&codec.PermRead != 0 &&
		svc.o.Config.Broker().BrokerPermission&codec.PermRead != 0
}
