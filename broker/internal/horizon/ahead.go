package horizon

import (
	"encoding/json"
	"fmt"

	"skylark/store"
)

// Announce encodes a master's present horizons for Anticipate.
func (svc *Service) Announce() []byte {
	now := marks{}
	for name := range svc.all() {
		h := svc.store.Horizon(name)
		now[name] = mark{Before: h.Before, End: h.End, All: h.All}
	}
	data, _ := json.Marshal(now) // plain structs
	return data
}

// Anticipate has a slave hide what its master hides. Its log brings the messages first, and their purge perhaps hours later.
// These horizons may be unconfirmed, so they are not saved and delete nothing. Empty data takes them back.
func (svc *Service) Anticipate(data []byte) error {
	var ahead marks
	if len(data) > 0 {
		if err := json.Unmarshal(data, &ahead); err != nil {
			return fmt.Errorf("broker: the master's horizons: %w", err)
		}
	}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	old := svc.ahead
	svc.ahead = ahead
	for _, topics := range []marks{old, ahead} {
		for name := range topics {
			svc.publish(name)
		}
	}
	return nil
}

// anticipated raises a horizon to the master's. mu is held.
func (svc *Service) anticipated(name string, h store.Horizon) store.Horizon {
	m := svc.ahead[name]
	return store.Horizon{Before: max(h.Before, m.Before), End: max(h.End, m.End), All: max(h.All, m.All)}
}
