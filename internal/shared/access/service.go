// Package access keeps a broker's accounts, authenticates requests, decides what their callers may do, and writes the audit
// log. The accounts come from the user table of ACL 2.0 or from the files of ACL 1.0. Decisions read an immutable snapshot,
// so they take no lock and see every change at once. See docs/manual/security.md.
package access

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/shared/acl"
	"skylark/internal/signature"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

// Options lists everything that the package uses.
type Options struct {
	Config *config.Set
	FS     vfs.FS
	Clock  clock.Clock
	Log    *slog.Logger
	// IsSlave reports whether the broker is a slave now.
	IsSlave func() bool
	// Replicated, if not nil, reports whether other replicas share the user table.
	Replicated func() bool
	// Leading, if not nil, reports whether this broker writes the user table to their log.
	Leading func() bool
	// Consumes reports whether a group has offsets in a topic.
	Consumes func(group, topic string) bool
	// Changed is called after the accounts have changed, but not by Open.
	Changed func()
	// Denied, if not nil, is told the claimed user of each refused request. A proxy then reads that user again.
	Denied func(user string)
}

// Service is the access control of one broker or proxy.
type Service struct {
	o Options
	settings
	Audit *Audit

	tooDeep sync.Map // the directories of ACL 1.0 that were reported

	state   atomic.Pointer[snapshot]
	retired retiredKeys
	denied  denials
	usages  sync.Map // of *Usage, by user name

	mu    sync.Mutex  // serializes changes; held while files are written
	files []plainFile // ACL 1.0
	watch plainWatch

	// configured are the users that Open has added; see RestoreConfigured.
	configured []*account
	edited     tablelog.Dirty[struct{}]
	ring       keyring
}

// snapshot is never modified once it is published.
type snapshot struct {
	version  int64 // of the user table
	accounts map[string]*account
	changed  []string      // see table.Changed
	trusted  acl.Addresses // ACL 1.0: these need no account
}

type account struct {
	user
	key    *signature.Key
	rules  *acl.Rules
	limits Limits
	usage  atomic.Pointer[Usage] // from Service.usages
	// The rest is for ACL 1.0.
	trusted acl.Addresses
	admin   bool // may administer, even if rules limit its messages
}

func newAccount(u user) *account {
	return &account{user: u, key: signature.NewKey(u.Password), rules: acl.Compile(u.Policies), limits: u.ownLimits()}
}

func newService(o Options) *Service {
	s := &Service{o: o, Audit: &Audit{clock: o.Clock, log: o.Log.With("part", "audit").Handler(), denied: o.Denied}}
	s.o.Log = o.Log.With("part", "access")
	s.state.Store(&snapshot{})
	s.denied.attempts, s.denied.users, s.denied.noted = map[subscriber][]attempt{}, map[string]int{}, make(chan struct{}, 1)
	return s
}

// New checks a broker's settings. It changes no file.
func New(o Options) (*Service, error) {
	s := newService(o)
	if err := s.configure(); err != nil {
		return nil, err
	}
	return s, s.refuseJavaUsers()
}

// Open loads the accounts. The caller must hold the lock of the store.
func (s *Service) Open() (err error) {
	switch {
	case s.plain:
		if s.files, err = s.loadPlain(); err != nil {
			return err
		}
		return s.publishPlain()
	case s.users:
		if err := s.loadKeys(); err != nil {
			return err
		}
		return s.openUsers()
	}
	return nil
}

// Start starts the background work.
func (s *Service) Start(g interface{ Every(time.Duration, func()) }) {
	if s.plain {
		g.Every(reloadInterval, s.reloadPlain)
	}
	if s.enforced {
		g.Every(time.Second, s.Audit.refill)
		g.Every(time.Minute, s.forgetUsages)
		g.Every(time.Minute, s.expireDenials)
	}
}

// Enforced reports whether requests are checked.
func (s *Service) Enforced() bool { return s.enforced }

// HasUsers reports whether the broker keeps the user table of ACL 2.0, which it can do without enforcing it.
func (s *Service) HasUsers() bool { return s.users }

// HasPlainFiles reports whether ACL 1.0 is in use.
func (s *Service) HasPlainFiles() bool { return s.plain }

// Credentials returns what the broker signs its own requests with. They may be zero.
func (s *Service) Credentials() client.Credentials { return s.inner }

// denialCode is the response code that the clients of each version expect.
func (s *Service) denialCode() int {
	if s.plain {
		return codec.RespSystemError
	}
	return codec.RespNoPermission
}
