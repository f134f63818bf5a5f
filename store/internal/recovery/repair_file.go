package recovery

import (
	"cmp"
	"errors"

	"skylark/internal/clock"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/record"
)

// A file that is missing from the middle of the log is fetched whole, under another name. So an interrupted copy changes
// nothing, and the next start misses the file again.

// AwaitFiles notes the files that an inspection has missed.
func (r *Repairer) AwaitFiles(in *Inspection) {
	size, until := r.cl.Files.FileSize, clock.Steady(r.o.Clock)+ReplicaPatience.Milliseconds()
	for _, hole := range in.holes {
		for from := hole.From; from < min(hole.To, hole.From+maxWanted*size); from += size {
			r.damagedRecords.Add(1)
			r.want(wantedRange{base.Range{From: from, To: from + size}, until})
		}
	}
}

// restoreFile is restoreRange for a missing file.
func (r *Repairer) restoreFile(source ReplicaSource, in base.Range) error {
	if !r.fetchingFile.TryLock() {
		return errAwaitsReplica
	}
	defer r.fetchingFile.Unlock()
	cuts := r.cl.Cuts()
	if !r.isWanted(in) {
		return nil
	}
	temporary := r.cl.Files.ReplacementPath(in.From)
	defer func() { _ = r.o.FS.Remove(temporary) }() // unless it was renamed
	err := base.ErrCorrupt
	for skip := 0; skip < maxFetchReplicas && errors.Is(err, base.ErrCorrupt); skip++ {
		err = r.fetchFile(r.replicaLog(source, skip, in.To), in, temporary)
	}
	if err != nil {
		return err
	}
	r.queues.Exclusive(func() {
		if err = base.ErrStoreChanged; r.cl.Cuts() == cuts {
			err = r.cl.Files.Insert(in.From)
		}
	})
	if err != nil {
		return err
	}
	return r.restored(in)
}

// fetchFile writes a replica's file to name. It returns base.ErrCorrupt if that has anything but intact records.
func (r *Repairer) fetchFile(replica *commitlog.Reader, in base.Range, name string) (err error) {
	chunk := make([]byte, min(maxFetchBytes, in.Len()))
	if err := replica.Read(chunk[:1], in.From); err != nil { // most attempts end here
		return err
	}
	f, err := r.o.FS.Create(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for p := in.From; p < in.To; p += maxFetchBytes {
		b := chunk[:min(maxFetchBytes, in.To-p)]
		if err := replica.Read(b, p); err != nil {
			return err
		} else if _, err := f.WriteAt(b, p-in.From); err != nil {
			return err
		}
		r.waitLonger()
	}
	return cmp.Or(r.checkFile(name, in), f.Sync())
}

// checkFile accepts tombstones, since the rest of the file is worth having. The scrubber then asks for their records.
func (r *Repairer) checkFile(name string, in base.Range) error {
	f, err := r.o.FS.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read
	log := commitlog.NewReader(r.o, record.FullCheck(r.o))
	log.Read = func(b []byte, offset int64) error {
		r.waitLonger()
		_, err := f.ReadAt(b, offset-in.From)
		return cmp.Or(r.ctx.Err(), err)
	}
	for p := in.From; p < in.To; {
		rec, err := log.Record(p)
		if err != nil {
			return cmp.Or(log.Err, base.ErrCorrupt)
		}
		p += int64(rec.TotalSize)
	}
	return log.Err
}

// waitLonger renews the time of the consumers that still wait, because a copy is under way.
func (r *Repairer) waitLonger() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := clock.Steady(r.o.Clock)
	for i := range r.wanted {
		if now < r.wanted[i].until {
			r.wanted[i].until = now + ReplicaPatience.Milliseconds()
		}
	}
}
