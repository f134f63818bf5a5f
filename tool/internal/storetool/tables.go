package storetool

import (
	"log/slog"
	"path"

	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/store"
)

// tableJournals are the changes of topics, groups and offsets that a crash has left outside Java's files.
type tableJournals struct {
	dir string
	log *slog.Logger
}

func (j tableJournals) Check() (findings []store.Finding) {
	for _, name := range tablelog.Incomplete(vfs.OS, j.dir) {
		findings = append(findings, store.Finding{Kind: "incomplete-table", File: path.Join(j.dir, name),
			Detail: "its latest changes are in a journal, which Skylark reads and Java's broker does not",
			Repair: "merge the journal into the file"})
	}
	return findings
}

func (j tableJournals) Repair() error { return tablelog.Complete(vfs.OS, j.dir, j.log) }
