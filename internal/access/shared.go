package access

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"

	"skylark/internal/tablelog"
)

// Shared returns the user table as the replicas of a group share it: one entry, an envelope.
func (s *Service) Shared() tablelog.Shared {
	return &tablelog.Small{Changed: &s.edited, All: s.sealedEntries, Set: s.applySealed}
}

const sharedKey = "users"

// envelope is the user table, encrypted with a random secret. Keys holds that secret once for the password of each super
// user, because replicas may sign as different ones.
type envelope struct {
	Salt  string   `json:"salt"`
	Keys  [][]byte `json:"keys"`
	Table []byte   `json:"table"`
}

// sealedTable is the envelope of a snapshot. Encryption is random, so it is kept.
type sealedTable struct {
	of   *snapshot
	data []byte
}

// groupPasswords returns the passwords that may open an envelope.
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

func (s *Service) sealedEntries() tablelog.Entries {
	state := s.state.Load()
	if !s.users || len(s.groupPasswords(state)) == 0 {
		return nil
	}
	if s.sealed.of != state {
		data, err := s.wrap(state)
		if err != nil {
			s.o.Log.Error("users and policies cannot be encrypted for the replicas", "error", err)
			return nil
		}
		s.sealed = sealedTable{state, data}
	}
	return tablelog.Entries{sharedKey: s.sealed.data}
}

func (s *Service) wrap(state *snapshot) ([]byte, error) {
	e, secret := envelope{Salt: rand.Text()}, rand.Text()
	for _, password := range s.groupPasswords(state) {
		aead, err := tableCipher(password, e.Salt)
		if err != nil {
			return nil, err
		}
		e.Keys = append(e.Keys, aead.Seal(nil, nil, []byte(secret), nil))
	}
	aead, err := tableCipher(secret, e.Salt)
	if err != nil {
		return nil, err
	}
	if e.Table, err = seal(aead, state); err != nil {
		return nil, err
	}
	return json.Marshal(&e)
}

var errNoSharedPassword = errors.New("innerClientAuthenticationCredentials names no super user of the master")

func (s *Service) unwrap(data []byte) (*snapshot, error) {
	var e envelope
	if err := json.Unmarshal(data, &e); err != nil {
		return nil, err
	}
	for _, password := range s.groupPasswords(s.state.Load()) {
		aead, err := tableCipher(password, e.Salt)
		if err != nil {
			return nil, err
		}
		for _, key := range e.Keys {
			secret, err := aead.Open(nil, nil, key, nil)
			if err != nil {
				continue
			}
			if aead, err = tableCipher(string(secret), e.Salt); err != nil {
				return nil, err
			}
			return unseal(aead, e.Table)
		}
	}
	return nil, errNoSharedPassword
}

// applySealed takes over the table of an envelope.
func (s *Service) applySealed(changes tablelog.Entries) error {
	data := changes[sharedKey]
	if !s.users || data == nil {
		return nil
	}
	state, err := s.unwrap(data)
	if err != nil { // a later table may open, and the other tables must not wait for it
		s.o.Log.Error("users and policies are not copied from the master", "error", err)
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.state.Load()
	before, _ := own.encode() // both were encoded before
	if after, _ := state.encode(); bytes.Equal(before, after) {
		s.sealed = sealedTable{own, data}
		return nil
	}
	if err := s.commit(state); err != nil {
		return err
	}
	s.sealed = sealedTable{state, data}
	s.o.Changed()
	s.Audit.write(slog.LevelInfo, "users copied from a replica", "version", state.version, "users", len(state.accounts))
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
