package access

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"

	"skylark/internal/tablelog"
)

// The keys of the shared entries; see docs/internals/replication-formats.md.
const (
	idEntry        = "id"
	versionEntry   = "version"
	changedEntry   = "changed"
	userPrefix     = "u/"
	passwordPrefix = "p/"
)

// Shared returns the user table as the replicas of a group share it: an entry for each user, under the group's key, and
// that key once under each super user's password.
func (s *Service) Shared() tablelog.Shared { return &sharedUsers{s: s} }

type sharedUsers struct {
	s    *Service
	last tablelog.Entries // as of Changes
}

func (t *sharedUsers) Watch(changed func()) {
	s := t.s
	s.edited.Watch(changed)
	t.last = t.Snapshot()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.users {
		return
	}
	if err := s.saveKeys(s.ring.keys); err != nil { // the next change tries again
		s.o.Log.Error("users and policies cannot be changed", "error", err)
	}
}

func (t *sharedUsers) Changes() tablelog.Entries {
	before := t.last
	t.last = t.Snapshot()
	return before.Diff(t.last)
}

func (t *sharedUsers) Snapshot() tablelog.Entries {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if err := t.s.replaceExposedKey(); err != nil {
		t.s.o.Log.Error("users and policies are not given to the replicas", "error", err)
		return maps.Clone(t.last)
	}
	return t.s.entries()
}

func (t *sharedUsers) Apply(changes tablelog.Entries) error {
	s := t.s
	s.mu.Lock()
	defer s.mu.Unlock()
	own, all := s.entries(), tablelog.Entries{}
	if id, named := changes[idEntry]; !named || bytes.Equal(id, own[idEntry]) { // another key replaces every entry
		all.Apply(own)
	}
	if all.Apply(changes); !s.users || all[idEntry] == nil { // the group has no users, so this broker keeps its own
		s.ring.locked, t.last = nil, nil
		return nil
	}
	defer s.edited.Add(struct{}{})
	if s.ring.locked != nil {
		own = nil
	}
	return s.takeEntries(all, own)
}

func derive(secret, purpose string) []byte {
	h := hmac.New(sha256.New, []byte(secret))
	h.Write([]byte(purpose))
	return h.Sum(nil)
}

func keyID(secret string) string { return hex.EncodeToString(derive(secret, "id")[:16]) }

// entryCipher encrypts equal entries to equal bytes, so that a comparison finds the changed ones. The nonce is a MAC of
// the entry.
type entryCipher struct {
	aead, gcm cipher.AEAD // both read nonce, then text; the first chooses random nonces
	nonceKey  string
}

func cipherOf(secret string) entryCipher {
	block, _ := aes.NewCipher(derive(secret, "cipher")) // none of these fails with an AES key of 32 bytes
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	gcm, _ := cipher.NewGCM(block)
	return entryCipher{aead, gcm, string(derive(secret, "nonce"))}
}

func (c entryCipher) seal(key string, plain []byte) []byte {
	nonce := derive(c.nonceKey, string(plain)+key)[:c.gcm.NonceSize()]
	return c.gcm.Seal(slices.Clone(nonce), nonce, plain, []byte(key))
}

func (c entryCipher) open(key string, sealed []byte) ([]byte, error) {
	return c.aead.Open(nil, nil, sealed, []byte(key))
}

// passwordEntry returns the entry in which a password finds the key with this id, and the cipher of that entry.
func passwordEntry(password, id string) (string, entryCipher) {
	secret := string(derive(password, "skylark user table "+id))
	return passwordPrefix + keyID(secret), cipherOf(secret)
}

// groupPasswords returns the passwords that open the group's key, sorted.
func (s *Service) groupPasswords(state *snapshot) []string {
	passwords := []string{s.inner.SecretKey}
	for _, a := range state.accounts {
		if a.Super && !a.Disabled {
			passwords = append(passwords, a.Password)
		}
	}
	slices.Sort(passwords)
	return slices.DeleteFunc(slices.Compact(passwords), func(p string) bool { return p == "" })
}

// blank reports whether the table has never had a user.
func (state *snapshot) blank() bool { return state.version == 0 && len(state.accounts) == 0 }

// changedLabel ties changedEntry to a version, because a master of an earlier release would leave an outdated one in place.
func (state *snapshot) changedLabel() string {
	return changedEntry + strconv.FormatInt(state.version, 10)
}

// entries returns the shared entries. mu is held.
func (s *Service) entries() tablelog.Entries {
	state := s.state.Load()
	if !s.users || s.ring.locked != nil || state.blank() {
		return maps.Clone(s.ring.locked)
	}
	secret := s.ring.keys[0].Secret
	id, c := keyID(secret), cipherOf(secret)
	e := tablelog.Entries{idEntry: []byte(id), versionEntry: c.seal(versionEntry, strconv.AppendInt(nil, state.version, 10))}
	if state.changed != nil {
		data, _ := json.Marshal(state.changed) // it was encoded for users.json
		e[changedEntry] = c.seal(state.changedLabel(), data)
	}
	for _, password := range s.groupPasswords(state) {
		key, c := passwordEntry(password, id)
		e[key] = c.seal(key, []byte(secret))
	}
	for name, a := range state.accounts {
		data, _ := json.Marshal(&a.user) // it was encoded for users.json
		e[userPrefix+name] = c.seal(userPrefix+name, data)
	}
	return e
}

// findKey returns the key of the entries, or "".
func (s *Service) findKey(e tablelog.Entries) string {
	id := string(e[idEntry])
	for _, k := range s.ring.keys {
		if keyID(k.Secret) == id {
			return k.Secret
		}
	}
	for _, password := range s.groupPasswords(s.state.Load()) {
		key, c := passwordEntry(password, id)
		if secret, err := c.open(key, e[key]); err == nil {
			return string(secret)
		}
	}
	return ""
}

// errOtherKey is usual on a new replica, whose log may begin with changes. Only a snapshot brings the group's key.
var errOtherKey = errors.New("the entries are sealed with another key")

// decodeEntries returns the table of the entries. own are those of the present table, and may be nil.
func (s *Service) decodeEntries(c entryCipher, e, own tablelog.Entries) (*snapshot, error) {
	version, err := c.open(versionEntry, e[versionEntry])
	if err != nil {
		return nil, errOtherKey
	}
	state, present := &snapshot{accounts: map[string]*account{}}, s.state.Load()
	if state.version, err = strconv.ParseInt(string(version), 10, 64); err != nil {
		return nil, err
	}
	if data, err := c.open(state.changedLabel(), e[changedEntry]); err != nil || json.Unmarshal(data, &state.changed) != nil {
		state.changed = nil
	}
	for key, sealed := range e {
		name, isUser := strings.CutPrefix(key, userPrefix)
		if !isUser {
			continue
		}
		if known, ok := own[key]; ok && bytes.Equal(sealed, known) {
			state.accounts[name] = present.accounts[name]
			continue
		}
		var u user
		if data, err := c.open(key, sealed); err != nil || json.Unmarshal(data, &u) != nil {
			return nil, errors.New("a user's entry cannot be read")
		}
		if err := state.add(u); err != nil {
			return nil, err
		}
	}
	return state, nil
}

// takeEntries replaces the table with that of the entries. If it lacks their key it keeps them for later, because the other
// tables must not wait. mu is held.
func (s *Service) takeEntries(e, own tablelog.Entries) error {
	secret := s.findKey(e)
	if secret == "" {
		if s.ring.locked == nil && s.enforced { // otherwise the master gives the key
			s.o.Log.Error("users and policies are not copied from the master", "error", ErrNoSharedKey)
		}
		s.ring.locked = e
		return nil
	}
	state, err := s.decodeEntries(cipherOf(secret), e, own)
	if errors.Is(err, errOtherKey) {
		s.o.Log.Info("a change of users takes effect here with the next snapshot, which brings the group's key")
		return nil
	} else if err != nil {
		s.o.Log.Warn("users and policies are not copied from the master yet", "error", err)
		return nil
	}
	if err := s.keepKey(secret, 0); err != nil {
		return err
	}
	before, _ := s.state.Load().encode() // it was encoded before
	if after, _ := state.encode(); !bytes.Equal(before, after) {
		if err := s.commit(state); err != nil {
			return err
		}
		s.o.Changed()
		s.Audit.write(slog.LevelInfo, "users copied from a replica", "version", state.version, "users", len(state.accounts))
	}
	s.ring.locked = nil
	return nil
}

// RestoreConfigured is called when a broker first becomes master. It adds the users that the settings added at the start,
// if the group's table has replaced them since.
func (s *Service) RestoreConfigured() {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.state.Load()
	missing := slices.DeleteFunc(s.configured, func(a *account) bool { return next.accounts[a.Name] != nil })
	if s.configured = nil; len(missing) == 0 {
		return
	}
	next.accounts, next.version = maps.Clone(next.accounts), next.version+1
	for _, a := range missing {
		next.accounts[a.Name] = a
	}
	if err := s.commit(&next); err != nil {
		s.o.Log.Error("the configured users are not added", "error", err)
	}
}
