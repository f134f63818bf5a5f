package access

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"log/slog"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/shared/resperr"
)

// SyncHeader is the header of SKYLARK_SYNC_USERS. The response has the master's table unless the slave has that version.
// A body in the request is the slave's table, for a master that has lost its own.
//
// Tables are encrypted with a key derived from the password of the slave's user and from Salt. So no password travels as
// plain text, and a slave takes a table only from a peer that knows that password.
type SyncHeader struct {
	User    string `ext:"AccessKey"`
	Version int64  `ext:"tableVersion,required"`
	Salt    string `ext:"salt,required"`
	// Keys makes it a request of ExchangeKeys, which has other bodies.
	Keys bool `ext:"keys"`
}

func tableCipher(password, salt string) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, []byte(password), []byte(salt), "skylark user table", 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func seal(aead cipher.AEAD, state *snapshot) ([]byte, error) {
	data, err := state.encode()
	if err != nil {
		return nil, err
	}
	return aead.Seal(nil, nil, data, nil), nil
}

func unseal(aead cipher.AEAD, sealed []byte) (*snapshot, error) {
	data, err := aead.Open(nil, nil, sealed, nil)
	if err != nil {
		return nil, errors.New("the user table was encrypted with another password")
	}
	return decodeTable(data)
}

// adopt replaces the table with a sealed one if accept, which gets both versions, agrees.
func (s *Service) adopt(aead cipher.AEAD, sealed []byte, accept func(own, other int64) bool) (bool, error) {
	state, err := unseal(aead, sealed)
	if err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !accept(s.state.Load().version, state.version) {
		return false, nil
	}
	if err := s.commit(state); err != nil {
		return false, err
	}
	s.ring.locked = nil
	s.o.Changed()
	s.Audit.write(slog.LevelInfo, "users copied from a replica", "version", state.version, "users", len(state.accounts))
	return true, nil
}

// ServeSync answers a slave.
func (s *Service) ServeSync(h *SyncHeader, offered []byte) ([]byte, error) {
	state := s.state.Load()
	a := state.accounts[h.User]
	if a == nil || !a.Super || a.Disabled {
		return nil, resperr.New(codec.RespNoPermission, "only super users may copy the user table")
	}
	if h.Version == state.version {
		return nil, nil
	}
	aead, err := tableCipher(a.Password, h.Salt)
	if err != nil {
		return nil, err
	}
	if len(offered) > 0 {
		_, err := s.adopt(aead, offered, func(own, _ int64) bool { return own < firstEditedVersion })
		return nil, err
	}
	return seal(aead, state)
}

// Sync copies the master's table. If no request has ever changed that, as after the loss of its disk, and this table has
// changes, the master gets this one. c must sign with s.Credentials.
func (s *Service) Sync(ctx context.Context, c *client.Client, master string) error {
	own := s.state.Load()
	h := SyncHeader{Version: own.version, Salt: rand.Text()}
	req := protocol.NewRequest(codec.ReqSyncUsers, &h)
	resp, err := c.Do(ctx, master, req)
	if err != nil || len(resp.Body) == 0 {
		return err
	}
	aead, err := tableCipher(s.inner.SecretKey, h.Salt)
	if err != nil {
		return err
	}
	adopted, err := s.adopt(aead, resp.Body, func(now, other int64) bool {
		return now == own.version && (other >= firstEditedVersion || other > now)
	})
	if adopted || err != nil || own.version < firstEditedVersion {
		return err
	}
	if req.Body, err = seal(aead, own); err != nil {
		return err
	}
	_, err = c.Do(ctx, master, req)
	return err
}
