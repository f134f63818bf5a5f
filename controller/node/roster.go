package node

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"skylark/controller/replicas"
)

// seat is a member's place in the group. Its name stays when the member's disk is replaced; its identity does not.
type seat struct {
	Name string `json:"name"`
	// ID is the identity in Raft: RaftID(Name) for a founder, a random number for everybody else.
	ID      uint64 `json:"id"`
	Learner bool   `json:"learner,omitempty"`
	Addr    string `json:"addr,omitempty"`
	// Pinned reports that a command gave Addr. Otherwise the address in the configuration comes first.
	Pinned bool `json:"pinned,omitempty"`
}

// roster is the membership. Snapshots and configuration changes hold a whole one.
type roster struct {
	// Lineage tells apart groups that were founded with the same names. It is legacyLineage, anyLineage until the first
	// leader has drawn one, or a random number.
	Lineage uint64 `json:"lineage"`
	// Version counts the changes of Seats.
	Version uint64 `json:"version"`
	Seats   []seat `json:"seats"`
}

const (
	legacyLineage = 0 // of groups that were founded without a roster
	anyLineage    = 1 // matches every other
)

// randomID returns an even number above anyLineage. RaftID returns odd ones.
func randomID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])>>1&^1 | 2
}

func foundingRoster(names []string, lineage uint64) roster {
	r := roster{Lineage: lineage}
	for _, name := range names {
		r.Seats = append(r.Seats, seat{Name: name, ID: RaftID(name)})
	}
	return r
}

func (r *roster) find(match func(seat) bool) *seat {
	if i := slices.IndexFunc(r.Seats, match); i >= 0 {
		return &r.Seats[i]
	}
	return nil
}

func (r *roster) byID(id uint64) *seat { return r.find(func(s seat) bool { return s.ID == id }) }

// byName takes the RaftID of a name.
func (r *roster) byName(name uint64) *seat {
	return r.find(func(s seat) bool { return RaftID(s.Name) == name })
}

func (r *roster) names() (names []string) {
	for _, s := range r.Seats {
		names = append(names, s.Name)
	}
	slices.Sort(names)
	return names
}

func (r *roster) confState() (cs raftpb.ConfState) {
	for _, s := range r.Seats {
		if s.Learner {
			cs.Learners = append(cs.Learners, s.ID)
		} else {
			cs.Voters = append(cs.Voters, s.ID)
		}
	}
	return cs
}

func (r *roster) encode() []byte {
	data, err := json.Marshal(r)
	if err != nil {
		panic("BUG: controller: " + err.Error()) // plain fields only
	}
	return data
}

func decodeRoster(data []byte) (r roster, err error) {
	if err := json.Unmarshal(data, &r); err != nil {
		return r, fmt.Errorf("members: %w", err)
	}
	if len(r.confState().Voters) == 0 {
		return r, errors.New("members: there is no voter")
	}
	return r, nil
}

// encodeSnapshot adds the roster to the state's JSON object, where programs that know no roster skip it.
func encodeSnapshot(state *replicas.State, r *roster) []byte {
	return slices.Concat([]byte(`{"members":`), r.encode(), []byte(","), state.Snapshot()[1:])
}

// snapshotRoster returns the roster in a snapshot. A snapshot without one belongs to a group of the given founders.
func snapshotRoster(data []byte, founders []string) (roster, error) {
	var snap struct {
		Members json.RawMessage `json:"members"`
	}
	if err := json.Unmarshal(data, &snap); err != nil {
		return roster{}, fmt.Errorf("snapshot: %w", err)
	}
	if snap.Members == nil {
		return foundingRoster(founders, legacyLineage), nil
	}
	return decodeRoster(snap.Members)
}
