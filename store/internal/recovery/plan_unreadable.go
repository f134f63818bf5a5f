package recovery

import (
	"cmp"
	"slices"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/mapped"
)

// planUnreadable overwrites the unreadable pages that no damaged record covers, such as those in the padding of a file. The
// running broker reads through the page cache, where such a page makes its intact neighbours unreadable too.
func (in *Inspection) planUnreadable(w *logWriter) (steps []Step) {
	a, pageBytes := in.Audit, vfs.MachinePageSize()
	if !in.o.Offline {
		return nil
	}
	if at, ok := a.skipHole(a.end); ok {
		_, err := a.log.Files.DataEnd(at) // which reads the zeros after the end
		a.log.Err = cmp.Or(a.log.Err, err)
	}
	var pages []int64
	for _, r := range a.log.Files.Unreadable {
		pages = append(pages, r.From-(r.From-w.FileStart(r.From))%pageBytes)
	}
	slices.Sort(pages)
	for _, from := range slices.Compact(pages) {
		page := base.Range{From: from, To: min(from+pageBytes, w.FileEnd(from))}
		if slices.ContainsFunc(a.damage, func(d *logDamage) bool { return d.From <= page.From && page.To <= d.To }) {
			continue
		}
		found := logFinding(&w.FileSet, DamagedLog, page, commitlog.ErrUnreadable.Error(), "overwrite it with zeros")
		steps = append(steps, Step{[]Finding{found}, func() error {
			return mapped.EditFile(w.FS, w.Path(from), func(f vfs.File) error {
				return w.clearUnreadable(f, &logDamage{Range: page, unreadable: true})
			})
		}})
	}
	return steps
}
