package access

import "errors"

// secretPurpose keeps these ciphertexts apart from the entries of users.
const secretPurpose = "secret"

// secretKeys lists what a secret may be sealed with, the best first. The last is known to everybody.
func (s *Service) secretKeys() (keys []string) {
	for _, k := range s.ring.keys {
		keys = append(keys, k.Secret)
	}
	return append(keys, s.inner.SecretKey, "")
}

// Seal encrypts a secret for the replicas of this group: with the key of their users, or else with the brokers' password.
// Without access control they share no secret, so it is only kept from being read by accident. Equal secrets give equal
// results until the key changes.
func (s *Service) Seal(secret []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := s.inner.SecretKey
	if s.users && s.ring.locked == nil && !s.state.Load().blank() {
		if err := s.saveKeys(s.ring.keys); err != nil {
			return nil, err
		}
		key = s.ring.keys[0].Secret
	}
	return cipherOf(key).seal(secretPurpose, secret), nil
}

// Unseal decrypts a result of Seal.
func (s *Service) Unseal(sealed []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range s.secretKeys() {
		if secret, err := cipherOf(key).open(secretPurpose, sealed); err == nil {
			return secret, nil
		}
	}
	return nil, errors.New("this broker lacks their key")
}
