package access

import "sync"

// maxRetired bounds the passwords that are remembered.
const maxRetired = 1 << 14

// retiredKeys are the passwords that users have had on this broker since its start. A proxy may still accept one of them.
// Another password that differs from the user's is no reason to refuse: the proxy has it from another broker.
type retiredKeys struct {
	mu   sync.Mutex
	keys map[retiredKey]struct{}
}

type retiredKey struct{ user, fingerprint string }

// note remembers the passwords that a change of the accounts ends.
func (r *retiredKeys) note(before, after *snapshot) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.keys == nil {
		r.keys = map[retiredKey]struct{}{}
	}
	for name, old := range before.accounts {
		if a := after.accounts[name]; a != nil && a.key.Equal(old.key) {
			continue
		}
		for k := range r.keys { // evicts at random
			if len(r.keys) < maxRetired {
				break
			}
			delete(r.keys, k)
		}
		r.keys[retiredKey{name, old.key.Fingerprint()}] = struct{}{}
	}
}

func (r *retiredKeys) has(user, fingerprint string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.keys[retiredKey{user, fingerprint}]
	return ok
}
