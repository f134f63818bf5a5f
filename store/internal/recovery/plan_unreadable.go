package recovery

import (
	"cmp"
	"slices"

	"skylark/internal/vfs"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/mapped"
)

// planUnreadable overwrites the unreadable pages that no damaged record covers, such as those in the padding of a file. The
// running broker reads through the page cache, where such a page makes its intact neighbours unreadable too.
func (in *Inspection) planUnreadable(w *logWriter) (steps []Step) {
	a := in.Audit
	if !in.o.Offline {
		return nil
	}
	if at, ok := a.skipHole(a.end); ok {
		_, err := a.log.Files.DataEnd(at) // which reads the zeros after the end
		a.log.Err = cmp.Or(a.log.Err, err)
	}
	for _, page := range a.log.Files.UnreadablePages() {
		if slices.ContainsFunc(a.damage, func(d *logDamage) bool { return d.From <= page.From && page.To <= d.To }) {
			continue
		}
		found := logFinding(&w.FileSet, DamagedLog, page, commitlog.ErrUnreadable.Error(), "overwrite it with zeros")
		steps = append(steps, Step{[]Finding{found}, func() error {
			return mapped.EditFile(w.FS, w.Path(page.From), func(f vfs.File) error { return w.clearPages(f, page) })
		}})
	}
	return steps
}
