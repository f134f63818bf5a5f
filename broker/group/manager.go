package group

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/internal/cowtable"
	"skylark/internal/lightname"
	"skylark/internal/rate"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/internal/wording"
)

// Errors of the manager.
var (
	// ErrNotExist: the group is unknown and may not be made automatically.
	ErrNotExist = errors.New("group: no such group")
	ErrInvalid  = errors.New("group: invalid configuration")
	ErrTooMany  = errors.New("group: too many groups")
)

// Limits of the table.
const (
	// MaxAutoGroups is the number of groups from which none is made automatically, unless SetLimit gives a limit.
	MaxAutoGroups = 100_000
	// MaxRetryQueueNums bounds the queues of a retry topic. Java takes any number.
	MaxRetryQueueNums = 65535
)

// Group is a consumer group as it is configured now.
type Group struct {
	Name   string
	Config body.SubscriptionGroupConfig
	// ReceiveLimit is nil without max.receive.rate.
	ReceiveLimit *rate.Pacer
}

// Options of the manager; the names are Java's keys.
type Options struct {
	FS                          vfs.FS
	ConfigDir                   string
	Clock                       clock.Clock
	Log                         *slog.Logger
	AutoCreateSubscriptionGroup bool
	EnableCreateSysGroup        bool // CID_RMQ_SYS_… are made even if AutoCreateSubscriptionGroup is off
	// EnableLmq: every group %LMQ%… exists, with the settings of a new one, and stands in no table (Java
	// LmqSubscriptionGroupManager).
	EnableLmq bool
}

// readForbidden is the bit of "may not consume" (Java SubscriptionForbidden PERM_READ).
const readForbidden = 1 << 2

// Manager is Java's SubscriptionGroupManager.
type Manager struct {
	o         Options
	groups    cowtable.Table[Group]
	forbidden cowtable.Table[map[string]int32] // group → topic → bits
	mu        sync.Mutex                       // changes; held while the file is written
	version   body.DataVersion
	limit     int
	journal   tablelog.Journal
	feed      *tablelog.Feed
	dirty     *tablelog.Dirty[string]
	unsaved   *delta // automatic groups that could not be written

	autoCreate, autoCreateSystem atomic.Bool

	sharedAttributes *map[string]map[string]string // by max.receive.rate; under mu. The pointer keeps Manager comparable.
}

// systemGroups exist on every broker (Java init).
var systemGroups = []string{codec.ToolsConsumerGroup, codec.FilterServerConsumerGroup,
	codec.SelfTestConsumerGroup, codec.HTTPProxyGroup, codec.APIPullGroup, codec.APIPermissionGroup,
	codec.APIOwnerGroup, codec.TransGroup}

// New makes the manager with the system groups.
func New(o Options) *Manager {
	m := &Manager{o: o, unsaved: &delta{}, dirty: new(tablelog.Dirty[string]),
		sharedAttributes: &map[string]map[string]string{}}
	m.SetAutoCreate(o.AutoCreateSubscriptionGroup, o.EnableCreateSysGroup)
	m.version.Timestamp = o.Clock.Millis()
	m.journal = tablelog.Journal{FS: o.FS, Log: o.Log, File: path.Join(o.ConfigDir, tablelog.GroupsFile)}
	m.feed = &tablelog.Feed{Keys: m.names}
	for _, name := range systemGroups {
		m.set(name, tablelog.Group{Config: body.NewSubscriptionGroupConfig(name)})
	}
	return m
}

// SetAutoCreate changes Options.AutoCreateSubscriptionGroup and Options.EnableCreateSysGroup.
func (m *Manager) SetAutoCreate(all, system bool) {
	m.autoCreate.Store(all)
	m.autoCreateSystem.Store(system)
}

// SetLimit limits the number of groups beside those that every broker has. 0 is no limit.
func (m *Manager) SetLimit(groups int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limit = groups
}

// checkLimit refuses n more groups if they would exceed the limit.
func (m *Manager) checkLimit(n int, automatic bool) error {
	switch after := m.groups.Len() + n; {
	case m.limit > 0 && n > 0 && after-len(systemGroups) > m.limit:
		return wording.Wrapf(ErrTooMany, "the broker would have %d groups, and maxGroupNum is %d", after-len(systemGroups),
			m.limit)
	case m.limit == 0 && automatic && after > MaxAutoGroups:
		return wording.Wrapf(ErrTooMany, "there are %d, none is made automatically", m.groups.Len())
	}
	return nil
}

// Lookup finds a group without allocating, unless it is one of light queues; nil when there is none.
func (m *Manager) Lookup(name []byte) *Group {
	if m.o.EnableLmq && bytes.HasPrefix(name, lmqPrefix) {
		return light(string(name))
	}
	return m.groups.GetBytes(name)
}

// Get is Lookup by string.
func (m *Manager) Get(name string) *Group {
	if m.isLight(name) {
		return light(name)
	}
	return m.groups.Get(name)
}

var lmqPrefix = []byte(codec.LMQPrefix)

func (m *Manager) isLight(name string) bool { return m.o.EnableLmq && codec.IsLMQ(name) }

// light is a group of light queues, nil if the name cannot be one.
func light(name string) *Group {
	if !lightname.IsGroup(name) {
		return nil
	}
	return &Group{Name: name, Config: *body.NewSubscriptionGroupConfig(name)}
}

// Find is Java's findSubscriptionGroupConfig: an unknown group is made if it may be. It may write a file.
func (m *Manager) Find(name string) (*Group, error) {
	if g := m.Get(name); g != nil {
		return g, nil
	}
	if err := m.mayCreate(name); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.create([]string{name}, nil); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotExist, err)
	}
	return m.Get(name), nil
}

func (m *Manager) mayCreate(name string) error {
	if !m.autoCreate.Load() && !(m.autoCreateSystem.Load() && codec.IsSystemGroup(name)) {
		return fmt.Errorf("%w: %s (autoCreateSubscriptionGroup is off)", ErrNotExist, name)
	}
	if err := codec.ValidateGroup(name); err != nil {
		return fmt.Errorf("%w: %w", ErrNotExist, err)
	}
	return nil
}

// FindAll makes those of many groups that Find would make, with one write.
func (m *Manager) FindAll(names []string) { m.Adopt(names, nil) }

// Adopt is FindAll with another broker's settings. A group gets the defaults if that has none, or none that are valid here.
func (m *Manager) Adopt(names []string, models map[string]*body.SubscriptionGroupConfig) {
	m.mu.Lock()
	defer m.mu.Unlock()
	// Find tells why a group is missing.
	_ = m.create(slices.DeleteFunc(slices.Clone(names), func(name string) bool { return m.mayCreate(name) != nil }), models)
}

// create makes the groups that are missing, as far as the limit allows.
func (m *Manager) create(names []string, models map[string]*body.SubscriptionGroupConfig) (err error) {
	var d delta
	for _, name := range names {
		if m.Get(name) != nil {
			continue
		}
		if err = m.checkLimit(d.Len()+1, true); err != nil {
			break
		}
		c := models[name]
		if c == nil || c.GroupName != name || Check(c) != nil {
			c = body.NewSubscriptionGroupConfig(name)
		}
		m.configure(&d, merged(nil, *c))
		m.o.Log.Info("subscription group created", "group", name)
	}
	if d.Len() == 0 {
		return err
	}
	if err := m.publish(&d); err != nil {
		// Nobody has configured them, and whoever asks makes them again after a restart: consumers must not stand still
		// because the disk is full.
		m.o.Log.Error("subscription groups not written", "groups", d.Len(), "error", err)
		m.apply(&d)
		m.unsaved.Apply(&d)
	}
	return err
}

// configure adds a group's new settings to d.
func (m *Manager) configure(d *delta, c body.SubscriptionGroupConfig) {
	e, _ := m.entry(c.GroupName)
	e.Config = &c
	d.Put(c.GroupName, e)
}

// All are the groups sorted by name.
func (m *Manager) All() []*Group {
	out := make([]*Group, 0, m.groups.Len())
	for _, g := range m.groups.All() {
		out = append(out, g)
	}
	slices.SortFunc(out, func(a, b *Group) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Wrapper is the table for GET_ALL_SUBSCRIPTIONGROUP_CONFIG.
func (m *Manager) Wrapper() body.SubscriptionGroupWrapper {
	m.mu.Lock()
	defer m.mu.Unlock()
	return *tablelog.WrapGroups(m.whole())
}

// NextState bumps the version for the time of another master: epoch is what the controllers count. Versions of this time are
// newer than all of the time before.
func (m *Manager) NextState(epoch int32) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.version.StateVersion = max(m.version.StateVersion, int64(epoch))
	return m.publish(&delta{})
}

// Check validates a configuration as Update gets it.
func Check(c *body.SubscriptionGroupConfig) error {
	if err := codec.ValidateGroup(c.GroupName); err != nil {
		return err
	}
	if c.RetryQueueNums > MaxRetryQueueNums {
		return wording.Wrapf(ErrInvalid, "retryQueueNums %d of group %s, at most %d", c.RetryQueueNums,
			c.GroupName, MaxRetryQueueNums)
	}
	if n := len(tablelog.JSON(c)); n > maxConfigBytes {
		return wording.Wrapf(ErrInvalid, "the settings of group %s take %d bytes, at most %d", c.GroupName, n, maxConfigBytes)
	}
	return checkAttributes(c.Attributes)
}

// maxConfigBytes bounds the JSON of a group's settings, with its subscriptions and its retry policy.
const maxConfigBytes = 256 << 10

// Update creates or changes groups as a tool asks, all or none. The error is a *codec.NameError, ErrInvalid or
// ErrTooMany.
func (m *Manager) Update(list ...*body.SubscriptionGroupConfig) error {
	for _, c := range list {
		if err := Check(c); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	d, added := &delta{}, 0
	for _, c := range list {
		if !m.isLight(c.GroupName) {
			m.configure(d, merged(m.Get(c.GroupName), *c))
		}
	}
	for name := range d.Set {
		if m.Get(name) == nil {
			added++
		}
	}
	if err := m.checkLimit(added, false); err != nil {
		return err
	}
	return m.publish(d)
}

// Delete forgets a group; false when it did not exist.
func (m *Manager) Delete(name string) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.Get(name) == nil {
		return false, nil
	}
	return true, m.publish(&delta{Deleted: []string{name}})
}

// Forbidden tells whether the group may not consume the topic (request code 353).
func (m *Manager) Forbidden(group, topic string) bool {
	f := m.forbidden.Get(group)
	return f != nil && (*f)[topic]&readForbidden != 0
}

// SetForbidden changes that. The group must exist.
func (m *Manager) SetForbidden(group, topic string, forbidden bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.Get(group) == nil {
		return fmt.Errorf("%w: %s", ErrNotExist, group)
	}
	if m.Forbidden(group, topic) == forbidden {
		return nil
	}
	e, _ := m.entry(group)
	topics := maps.Clone(e.Forbidden)
	if topics == nil {
		topics = map[string]int32{}
	}
	if forbidden {
		topics[topic] |= readForbidden
	} else if topics[topic] &^= readForbidden; topics[topic] == 0 {
		delete(topics, topic)
	}
	e.Forbidden = topics
	return m.publish(&delta{Set: map[string]tablelog.Group{group: e}})
}

// Disable switches a group's consumption off (Java disableConsume, protectBroker).
func (m *Manager) Disable(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	g := m.Get(name)
	if g == nil || !g.Config.ConsumeEnable {
		return nil
	}
	d, c := &delta{}, g.Config
	c.ConsumeEnable = false
	m.configure(d, c)
	return m.publish(d)
}

// DataVersion is the version of the table.
func (m *Manager) DataVersion() body.DataVersion {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.version
}
