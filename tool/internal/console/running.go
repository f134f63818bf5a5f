package console

import (
	"net/http"
	"slices"
	"sync"
)

// Limits of the API requests that are served at a time: of all, and of one user on one host.
const maxRunning, maxRunningEach = 32, 16

// requester is a user on a host. The user is empty without access control.
type requester struct{ user, host string }

// running lists the requester of each request that is being served.
type running struct {
	mu   sync.Mutex
	list []requester
}

func (r *running) enter(who requester) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	own := 0
	for _, other := range r.list {
		if other == who {
			own++
		}
	}
	switch {
	case own >= maxRunningEach:
		return refuse(http.StatusServiceUnavailable, "%d of your requests are running already", maxRunningEach)
	case len(r.list) >= maxRunning:
		return refuse(http.StatusServiceUnavailable, "%d requests are running already", maxRunning)
	}
	r.list = append(r.list, who)
	return nil
}

func (r *running) leave(who requester) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.Index(r.list, who)
	r.list = slices.Delete(r.list, i, i+1)
}
