package access

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/shared/resperr"
	"skylark/internal/vfs"
)

// maxKeys bounds the keys that a broker remembers.
const maxKeys = 8

// tableKey encrypts the users in a group's log.
type tableKey struct {
	Secret string `json:"secret"`
	// Exposed means that the broker has held it while it enforced nothing, so that anybody could ask for it.
	Exposed bool `json:"exposed,omitempty"`
}

// keyring is what a broker needs to read and write the users in the log. Service.mu guards it.
type keyring struct {
	keys    []tableKey // the first is in use
	unsaved bool
	// locked are the group's entries while this broker lacks their key. Its own table is stale meanwhile.
	locked map[string][]byte
}

// ErrNoSharedKey refuses a change of users that a failover would undo.
var ErrNoSharedKey = resperr.New(codec.RespSystemError, "a replica lacks the key to the group's users: give all "+
	"replicas the same authenticationMetadataProvider, and innerClientAuthenticationCredentials of a super user")

func (s *Service) keysPath() string { return path.Join(s.dir, "usersKeys") }

// loadKeys reads the keys, or makes a first one. That is saved only when the broker shares its users.
func (s *Service) loadKeys() error {
	data, err := vfs.ReadFile(s.o.FS, s.keysPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil && json.Unmarshal(data, &s.ring.keys) != nil {
		s.o.Log.Warn("the keys to the users in the log are damaged; the replicas or a super user's password bring them back",
			"file", s.keysPath())
		s.ring.keys = nil
	}
	if len(s.ring.keys) == 0 {
		s.ring.keys, s.ring.unsaved = []tableKey{{Secret: rand.Text()}}, true
	}
	for i := range s.ring.keys {
		if k := &s.ring.keys[i]; !s.enforced && !k.Exposed {
			k.Exposed, s.ring.unsaved = true, true
		}
	}
	return nil
}

// saveKeys makes keys durable, and then takes them.
func (s *Service) saveKeys(keys []tableKey) error {
	if !s.ring.unsaved && slices.Equal(keys, s.ring.keys) {
		return nil
	}
	data, err := json.Marshal(keys)
	if err == nil {
		err = vfs.WriteSecret(s.o.FS, s.keysPath(), data)
	}
	if err != nil {
		return fmt.Errorf("the key to the replicated users is not saved: %w", err)
	}
	s.ring.keys, s.ring.unsaved = keys, false
	return nil
}

// keepKey saves a key: at place 0 to use it, or at place 1 for later.
func (s *Service) keepKey(secret string, place int) error {
	keys, k := slices.Clone(s.ring.keys), tableKey{secret, !s.enforced}
	if i := slices.IndexFunc(keys, func(k tableKey) bool { return k.Secret == secret }); i >= 0 {
		k, place = keys[i], min(place, i)
		keys = slices.Delete(keys, i, i+1)
	}
	keys = slices.Insert(keys, place, k)
	return s.saveKeys(keys[:min(len(keys), maxKeys)])
}

// replaceExposedKey comes before users are read for the log, so that a broker that enforces them logs none under a key
// that anybody could get.
func (s *Service) replaceExposedKey() error {
	if !s.users || !s.enforced || s.ring.locked != nil || !s.ring.keys[0].Exposed || s.o.Leading == nil || !s.o.Leading() {
		return nil
	}
	return s.keepKey(rand.Text(), 0)
}

// prepareKey comes before a master's change. It replaces a key that somebody knows who may not read the next table.
func (s *Service) prepareKey(next *snapshot) error {
	if s.o.IsSlave() || s.o.Replicated == nil || !s.o.Replicated() {
		return nil
	}
	if s.ring.locked != nil {
		return ErrNoSharedKey
	}
	kept := s.groupPasswords(next)
	revoked := slices.ContainsFunc(s.groupPasswords(s.state.Load()), func(password string) bool {
		_, found := slices.BinarySearch(kept, password)
		return !found
	})
	if s.enforced && revoked {
		return s.keepKey(rand.Text(), 0)
	}
	return s.saveKeys(s.ring.keys)
}

// keyOffer is the body of SKYLARK_SYNC_USERS with SyncHeader.Keys, and of its response. Replicas that enforce nothing give
// each other their keys, because they need share no password, and anybody may read their users anyway.
type keyOffer struct {
	// IDs are of the keys that a slave has.
	IDs    []string `json:"ids,omitempty"`
	Secret string   `json:"secret,omitempty"`
	// Blank means that the master has never had a user. The slave then sends its Table, under the master's key.
	Blank bool   `json:"blank,omitempty"`
	Table []byte `json:"table,omitempty"`
}

// KeyState returns a value that changes when a slave must call ExchangeKeys again, or "" while it lacks the group's key.
func (s *Service) KeyState() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ring.locked != nil {
		return ""
	}
	return keyID(s.ring.keys[0].Secret)
}

// ServeKeys answers ExchangeKeys. shared tells whether the slave has the key that this broker uses.
func (s *Service) ServeKeys(request []byte) (response []byte, shared bool, err error) {
	var theirs keyOffer
	if json.Unmarshal(request, &theirs) != nil {
		return nil, false, resperr.New(codec.RespInvalidParameter, "the request body is no offer of keys")
	}
	s.mu.Lock()
	if s.enforced {
		defer s.mu.Unlock()
		keys := slices.Clone(s.ring.keys) // a slave that shows a key gives it to anybody
		keys[0].Exposed = keys[0].Exposed || keys[0].Secret == theirs.Secret
		return nil, false, s.saveKeys(keys)
	}
	if s.ring.locked != nil && keyID(theirs.Secret) == string(s.ring.locked[idEntry]) {
		err = s.learnKey(theirs.Secret)
	}
	err = errors.Join(err, s.saveKeys(s.ring.keys))
	ours := keyOffer{Secret: s.ring.keys[0].Secret, Blank: s.ring.locked == nil && s.state.Load().blank()}
	s.mu.Unlock()
	if err == nil && ours.Blank && len(theirs.Table) > 0 {
		_, err = s.adopt(cipherOf(ours.Secret).aead, theirs.Table, func(own, _ int64) bool { return own == 0 })
	}
	if err != nil {
		return nil, false, err
	}
	response, err = json.Marshal(&ours)
	return response, slices.Contains(theirs.IDs, keyID(ours.Secret)), err
}

// ExchangeKeys gets the master's key if neither broker enforces anything, and tells the master which keys this slave has.
func (s *Service) ExchangeKeys(ctx context.Context, c *client.Client, master string) error {
	theirs, err := s.offerKeys(ctx, c, master, nil)
	if err != nil || theirs.Secret == "" || s.enforced {
		return err
	}
	s.mu.Lock()
	err = s.learnKey(theirs.Secret)
	s.mu.Unlock()
	var table []byte
	if own := s.state.Load(); err == nil && theirs.Blank && !own.blank() {
		table, err = seal(cipherOf(theirs.Secret).aead, own)
	}
	if err == nil {
		_, err = s.offerKeys(ctx, c, master, table)
	}
	return err
}

func (s *Service) offerKeys(ctx context.Context, c *client.Client, addr string, table []byte) (theirs keyOffer, err error) {
	ours := keyOffer{Table: table}
	s.mu.Lock()
	for _, k := range s.ring.keys {
		ours.IDs = append(ours.IDs, keyID(k.Secret))
	}
	if !s.enforced {
		ours.Secret = s.ring.keys[0].Secret
	}
	s.mu.Unlock()
	req := protocol.NewRequest(codec.ReqSyncUsers, &SyncHeader{Salt: rand.Text(), Keys: true})
	if req.Body, err = json.Marshal(&ours); err != nil {
		return theirs, err
	}
	resp, err := c.Do(ctx, addr, req)
	if err == nil && len(resp.Body) > 0 {
		err = json.Unmarshal(resp.Body, &theirs)
	}
	return theirs, err
}

// learnKey keeps another replica's key, and opens the entries that have waited for it.
func (s *Service) learnKey(secret string) error {
	if err := s.keepKey(secret, 1); err != nil || s.ring.locked == nil {
		return err
	}
	return s.takeEntries(s.ring.locked, nil)
}
