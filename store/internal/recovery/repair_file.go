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

// maxAwaitedCopies bounds the attempts for which consumers wait, since every replica's copy of a file may be damaged.
const maxAwaitedCopies = 8

var errDamagedCopy = errors.New("store: a replica's copy of the file is damaged")

// AwaitFiles notes the files that an inspection has missed.
func (r *Repairer) AwaitFiles(in *Inspection) {
	size, until := r.cl.Files.FileSize, clock.Steady(r.o.Clock)+ReplicaTimeout.Milliseconds()
	for _, hole := range in.holes {
		r.damagedRecords.Add(hole.Len() / size)
		for ; hole.Len() > 0; hole.From += size {
			if hole.Len() > maxWanted*size {
				r.want(wantedRange{Range: hole, until: until, unexamined: true})
				break
			}
			r.want(wantedRange{Range: base.Range{From: hole.From, To: hole.From + size}, until: until})
		}
	}
}

// probe fails unless a replica answers for the start of a range.
func probe(replica *commitlog.Reader, in base.Range) error {
	return replica.Read(make([]byte, 1), in.From)
}

// restoreFile is restoreRange for a missing file.
func (r *Repairer) restoreFile(source ReplicaSource, in base.Range) error {
	defer r.endCopy()
	cuts := r.cl.Cuts()
	if !r.isWanted(in) {
		return nil
	}
	temporary := r.cl.Files.ReplacementPath(in.From)
	defer func() { _ = r.o.FS.Remove(temporary) }() // unless it was renamed
	err := errDamagedCopy
	for skip := 0; errors.Is(err, errDamagedCopy); skip++ { // the source fails after its last copy
		err = r.fetchFile(r.replicaLog(source, skip, in.To), in, temporary)
	}
	if err != nil {
		return err
	}
	r.queues.Exclusive(func() {
		if err = base.ErrStoreChanged; r.cl.Cuts() == cuts {
			err = r.cl.Files.Insert(in.From)
			r.queues.Invalidate() // what a check has concluded from the hole
		}
	})
	if err != nil {
		return err
	}
	r.takeStock(in, true)
	return nil
}

// fetchFile writes a replica's file to name. It returns errDamagedCopy if that has anything but intact records.
func (r *Repairer) fetchFile(replica *commitlog.Reader, in base.Range, name string) (err error) {
	if err := probe(replica, in); err != nil { // most attempts end here
		return err
	}
	_ = r.o.FS.Remove(name) // the copy of another replica takes room
	if err := r.beginCopy(in); err != nil {
		return err
	}
	f, err := r.o.FS.Create(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	chunk := make([]byte, min(maxFetchBytes, in.Len()))
	for p := in.From; p < in.To; p += maxFetchBytes {
		b := chunk[:min(maxFetchBytes, in.To-p)]
		if err := replica.Read(b, p); err != nil {
			return err
		} else if _, err := f.WriteAt(b, p-in.From); err != nil {
			return err
		}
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
		_, err := f.ReadAt(b, offset-in.From)
		return cmp.Or(r.ctx.Err(), err)
	}
	for p := in.From; p < in.To; {
		rec, err := log.Record(p)
		if err != nil {
			return cmp.Or(log.Err, errDamagedCopy)
		}
		p += int64(rec.TotalSize)
	}
	return log.Err
}

// beginCopy holds the consumers until endCopy, unless the file's copies keep failing. A copy must leave room for the log's
// next file. Until there is that room consumers wait too, since their messages are known to exist.
func (r *Repairer) beginCopy(in base.Range) error {
	if disk, err := r.o.FS.Usage(r.o.CommitLogDir); err != nil || disk.TotalBytes == 0 || int64(disk.FreeBytes) >= 2*in.Len() {
		r.update(in, func(w *wantedRange) {
			w.copies++
			r.copying = r.copying || w.copies <= maxAwaitedCopies
		})
		return nil
	}
	r.update(in, func(w *wantedRange) {
		if !w.noRoom {
			r.o.Log.Error("the disk has no room for a replica's copy of a missing commit log file; consumers wait for it",
				"file", newLogWriter(r.o).Path(in.From), "neededBytes", 2*in.Len())
		}
		w.noRoom, w.until = true, clock.Steady(r.o.Clock)+(MaxRestoreDelay+ReplicaTimeout).Milliseconds()
	})
	return base.ErrDiskFull
}

// endCopy leaves time for the next file, or the next attempt. Only this goroutine sets copying.
func (r *Repairer) endCopy() {
	if r.copying {
		r.WaitAgain()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.copying = false
	}
}
