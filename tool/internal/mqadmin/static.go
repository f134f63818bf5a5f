package mqadmin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/nearest"
	"skylark/internal/ops"
)

func staticCommands() []command {
	const common = "c:clusters b:brokers t:topic! mf:mapFile fr:forceReplace/bool"
	return []command{
		{"updateStaticTopic", "Create a static topic, or add queues to it.", common + " qn:totalQueueNum/int", updateStaticTopic},
		{"remappingStaticTopic", "Move the queues of a static topic to other brokers.", common, remapStaticTopic},
	}
}

// staticChange is a change of a static topic. It always starts from what the brokers have. A map file says only which
// broker leads which queue, because its offsets may be outdated.
type staticChange struct {
	*call
	*layout
	masters map[string]ops.Broker
	base    *layout  // what the brokers had before the change
	targets []string // of -b or -c
	file    *layout  // of -mf
}

func (c *call) beginStaticChange() (*staticChange, error) {
	topic := c.text("topic")
	if err := codec.ValidateTopic(topic); err != nil {
		return nil, ops.Invalidf("-t: %w", err)
	}
	brokers, err := c.Readers(c.ctx)
	if err != nil {
		return nil, err
	}
	s := &staticChange{call: c, masters: map[string]ops.Broker{}}
	for _, b := range brokers {
		if s.masters[b.Name] = b; b.ID != codec.MasterID {
			return nil, fmt.Errorf("nothing was changed, because %s has no master", b.Name)
		}
	}
	if s.layout, err = s.readLayout(); err != nil {
		return nil, err
	}
	s.base = s.outline()
	s.resumeMoves(s.masters)
	if c.has("mapFile") {
		return s, cmp.Or(s.readMapFile(), s.checkLeaders(), s.checkFormerBrokers())
	}
	return s, cmp.Or(s.selectTargets(), s.checkLeaders(), s.checkFormerBrokers())
}

func (s *staticChange) readLayout() (*layout, error) {
	shares := map[string]*body.TopicConfigAndQueueMapping{}
	h := &codec.TopicRequestHeader{TopicHeader: codec.TopicHeader{Logical: new(true)}, Topic: s.text("topic")}
	for _, name := range slices.Sorted(maps.Keys(s.masters)) {
		req := ops.Request(codec.ReqGetTopicConfig, h)
		share, err := ops.Decode[body.TopicConfigAndQueueMapping](s.Call(s.ctx, s.masters[name], req))
		if err == nil {
			shares[name] = &share
		} else if ops.KindOf(err) != ops.NotFound {
			return nil, err
		}
	}
	return newLayout(h.Topic, shares)
}

func (s *staticChange) selectTargets() error {
	brokers, clusters := ops.SplitList(s.text("brokers")), ops.SplitList(s.text("clusters"))
	if (len(brokers) == 0) == (len(clusters) == 0) {
		return ops.Invalidf("give either -b or -c")
	}
	kind, known := "broker", map[string][]string{}
	for name, b := range s.masters {
		if len(clusters) > 0 {
			kind, name = "cluster", b.Cluster
		}
		known[name] = append(known[name], b.Name)
	}
	for _, name := range slices.Concat(brokers, clusters) {
		if known[name] == nil {
			return ops.Invalidf("no %s is named %q%s", kind, name, nearest.Hint(name, slices.Sorted(maps.Keys(known))))
		}
		s.targets = append(s.targets, known[name]...)
	}
	slices.Sort(s.targets)
	s.targets = slices.Compact(s.targets)
	return nil
}

func (s *staticChange) readMapFile() error {
	var file body.TopicRemappingDetailWrapper
	data, err := readText(s.text("mapFile"))
	if err == nil {
		err = body.Decode(data, &file)
	}
	if err == nil {
		s.file, err = newLayout(s.topic, file.BrokerConfigMap)
	}
	switch {
	case err != nil:
		return ops.Invalidf("-mf: %w", err)
	case s.file.total == 0 || len(s.file.queues) != int(s.file.total):
		return ops.Invalidf("-mf: the file does not map every queue")
	case s.file.epoch < s.epoch && !s.on("forceReplace"):
		return ops.Invalidf("-mf: the topic has changed since the file was written; add -fr true to use it all the same")
	}
	return nil
}

// checkComplete refuses to go on without a queue. Creating it anew would hide the messages of a broker that is down.
func (s *staticChange) checkComplete() error {
	for id := range s.total {
		if s.queues[id] == nil {
			return fmt.Errorf("no registered broker has queue %d of %s; start its broker, or finish an interrupted "+
				"updateStaticTopic by giving its .after file to -mf", id, s.topic)
		}
	}
	return nil
}

// checkFormerBrokers refuses to give the topic to a broker that has lost it, since that gives up its messages for good. Its
// volume may only not be mounted.
func (s *staticChange) checkFormerBrokers() error {
	for _, id := range slices.Sorted(maps.Keys(s.queues)) {
		for _, it := range s.queues[id][:len(s.queues[id])-1] {
			if _, up := s.masters[it.BrokerName]; up && s.base.shares[it.BrokerName] == nil && !s.on("forceReplace") {
				return ops.Invalidf("%s no longer has %s, although queue %d has older messages there; restore its store, or "+
					"add -fr true to give those messages up", it.BrokerName, s.topic, id)
			}
		}
	}
	return nil
}

func updateStaticTopic(c *call) error {
	s, err := c.beginStaticChange()
	if err != nil {
		return err
	}
	total := c.number("totalQueueNum")
	if s.file != nil {
		total = s.file.total
	} else if err := s.checkComplete(); err != nil {
		return err
	}
	switch {
	case total < 1 || total > maxStaticQueues:
		return ops.Invalidf("give -qn, from 1 to %d", maxStaticQueues)
	case total < s.total:
		return ops.Invalidf("%s has %d queues, and a static topic cannot shrink", s.topic, s.total)
	}
	if _, err := s.save("old", ".before"); err != nil {
		return err
	}
	if s.file == nil {
		s.grow(total, s.targets)
		return s.publish()
	}
	for id := range total {
		if wanted := head(s.file.queues[id]); s.queues[id] == nil {
			if wanted.Gen > 0 {
				return ops.Invalidf("-mf: queue %d has been moved, but no registered broker has it", id)
			}
			s.assign(id, wanted.BrokerName)
		}
	}
	s.total = total
	return s.publish()
}

func remapStaticTopic(c *call) error {
	s, err := c.beginStaticChange()
	switch {
	case err != nil:
		return err
	case s.total == 0:
		return ops.Invalidf("no broker has the static topic %q", s.topic)
	case s.file != nil && s.file.total != s.total:
		return ops.Invalidf("-mf: the file has %d queues, and the topic %d", s.file.total, s.total)
	}
	if err = s.checkComplete(); err == nil && len(s.moving()) > 0 {
		c.say("Finishing an interrupted move first.")
		if err = s.publish(); err != nil {
			return fmt.Errorf("%w\nThat finishes only the earlier move. Then repeat this command with -fr true", err)
		}
	}
	if err == nil {
		_, err = s.save("old", ".before")
	}
	if err != nil {
		return err
	}
	if s.file == nil {
		s.balance(s.targets)
		return s.publish()
	}
	for id := range s.total {
		s.assign(id, head(s.file.queues[id]).BrokerName)
	}
	return s.publish()
}

// movers returns the brokers that take over queues, and those that give some up.
func (l *layout) movers() (in, out []string) {
	for _, s := range l.moving() {
		in, out = append(in, head(s).BrokerName), append(out, s[len(s)-2].BrokerName)
	}
	slices.Sort(in)
	slices.Sort(out)
	return slices.Compact(in), slices.Compact(out)
}

// save writes the layout to a new file in the temporary directory.
func (s *staticChange) save(age, suffix string) (name string, err error) {
	w := &body.TopicRemappingDetailWrapper{Topic: s.topic, Epoch: s.epoch, BrokerConfigMap: s.shares, Type: "CREATE_OR_UPDATE"}
	if w.BrokerToMapIn, w.BrokerToMapOut = s.movers(); len(w.BrokerToMapIn) > 0 {
		w.Type = "REMAPPING"
	}
	data, err := body.Encode(w)
	if err == nil {
		name, err = writeTemp("", fmt.Sprintf("%s-%d-*%s", s.topic, s.epoch, suffix), data)
	}
	return name, s.then(err, "The %s mapping data is written to file %s", age, name)
}

// publish puts the layout in force under a new epoch. Every broker of the clusters concerned gets a share, if only an
// empty one, so that none creates an ordinary topic of the same name.
func (s *staticChange) publish() error {
	for id, q := range s.moving() {
		s.share(q[len(q)-2].BrokerName).MappingDetail.HostedQueues[id] = q // one slice, so both leaders get the offset
	}
	clusters := map[string]bool{}
	for name := range s.shares {
		b, ok := s.masters[name]
		if !ok {
			return fmt.Errorf("nothing was changed, because %s is not registered", name)
		}
		clusters[b.Cluster] = true
	}
	if len(s.base.shares) == 0 {
		s.epoch = time.Now().UnixMilli()
	}
	s.epoch = (s.epoch/epochsPerChange+1)*epochsPerChange + int64(stepSettle)
	for name, b := range s.masters {
		if clusters[b.Cluster] {
			d := s.share(name).MappingDetail
			d.Epoch, d.TotalQueues = s.epoch, s.total
		}
	}
	file, err := s.save("new", ".after")
	if err != nil {
		return err
	}
	if err = s.handOver(); err != nil {
		return fmt.Errorf("%w\nTo finish the change, repeat the command with -mf %s", err, file)
	}
	s.base = s.outline()
	return nil
}
