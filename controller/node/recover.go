package node

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"go.etcd.io/raft/v3/raftpb"

	"skylark/controller/replicas"
	"skylark/controller/wal"
)

const recoveringSuffix = ".recovering"

// RecoverAlone turns the directory of a stopped member into that of a new group of one, with all that can still be read
// in it. The old directory is kept under another name. Decisions that only other members held are lost.
func RecoverAlone(cfg Config) error {
	if err := cfg.check(); err != nil {
		return err
	}
	fresh := cfg.Dir + recoveringSuffix
	// The old directory is moved only when the new one is complete, so an interrupted call can be repeated.
	if _, err := cfg.FS.Stat(cfg.Dir); err == nil {
		if err := rebuildAlone(&cfg, fresh); err != nil {
			return fmt.Errorf("controller: %w", err)
		}
	} else if _, freshErr := cfg.FS.Stat(fresh); freshErr != nil {
		return fmt.Errorf("controller: nothing to recover: %w", err)
	}
	return renameSync(&cfg, fresh, cfg.Dir)
}

// rebuildAlone writes the new directory and moves the old one aside.
func rebuildAlone(cfg *Config, fresh string) error {
	rec, lock, err := wal.Salvage(wal.Options{FS: cfg.FS, Dir: cfg.Dir, Log: cfg.Log})
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := cfg.checkIdentity(rec.Identity); err != nil {
		return err
	}
	if rec.Snapshot.Metadata.Index == 0 && len(rec.Entries) == 0 {
		return fmt.Errorf("nothing to recover in %s", cfg.Dir)
	}
	state, last, err := replayAll(cfg, rec)
	if err != nil {
		return err
	}
	r := roster{Lineage: randomID(), Version: 1, Seats: []seat{{Name: cfg.Self, ID: randomID()}}}
	meta := raftpb.SnapshotMetadata{Index: last + 1, Term: max(rec.HardState.Term, initialTerm) + 1, ConfState: r.confState()}
	if err := cfg.FS.RemoveAll(fresh); err != nil {
		return err
	}
	log, _, err := wal.Open(wal.Options{FS: cfg.FS, Dir: fresh, Log: cfg.Log,
		Identity: wal.Identity{Group: cfg.Group, Self: cfg.Self, Peers: r.names(), RaftID: r.Seats[0].ID}})
	if err != nil {
		return err
	}
	err = log.SaveSnapshot(raftpb.Snapshot{Data: encodeSnapshot(state, &r), Metadata: meta}, true,
		raftpb.HardState{Term: meta.Term, Commit: meta.Index})
	if err := errors.Join(err, log.Close()); err != nil {
		return err
	}
	for i := 1; ; i++ {
		kept := fmt.Sprintf("%s.before-recovery-%d", cfg.Dir, i)
		if _, err := cfg.FS.Stat(kept); errors.Is(err, fs.ErrNotExist) {
			cfg.Log.Info("this controller becomes a group of one", "brokerNames", len(state.Names()), "oldDir", kept)
			return renameSync(cfg, cfg.Dir, kept)
		} else if err != nil {
			return err
		}
	}
}

// replayAll applies every entry, also those not known to be committed: the group may have answered them.
func replayAll(cfg *Config, rec *wal.Recovered) (state *replicas.State, last uint64, err error) {
	if state, err = replicas.Restore(rec.Snapshot.Data); err != nil {
		return nil, 0, err
	}
	last = max(rec.Snapshot.Metadata.Index, initialIndex)
	for _, e := range rec.Entries {
		if e.Term < rec.Snapshot.Metadata.Term { // replaced by the snapshot
			continue
		}
		if e.Index > last+1 {
			cfg.Log.Error("entries of the controller's log are lost", "from", last+1, "to", e.Index-1)
		}
		last = e.Index
		if e.Type == raftpb.EntryNormal && len(e.Data) > 0 {
			if _, err := applyEvent(state, e.Data); err != nil {
				return nil, 0, fmt.Errorf("entry %d: %w", e.Index, err)
			}
		}
	}
	return state, last, nil
}

func renameSync(cfg *Config, from, to string) error {
	if err := cfg.FS.Rename(from, to); err != nil {
		return err
	}
	return cfg.FS.SyncDir(path.Dir(to))
}
