package storetool

import (
	"log/slog"
	"maps"
	"path"
	"slices"

	"skylark/codec/body"
	"skylark/codec/fastjson"
	"skylark/internal/persist"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/store"
)

// tables are the JSON files in config/, and the journals with the changes that a crash has left outside them.
type tables struct {
	dir string
	log *slog.Logger
}

func (t tables) Check() (findings []store.Finding) {
	forms := map[string]any{tablelog.TopicsFile: new(body.TopicConfigSerializeWrapper),
		tablelog.GroupsFile: new(body.SubscriptionGroupWrapper), tablelog.OffsetsFile: new(body.ConsumerOffsetSerializeWrapper),
		tablelog.LightOffsetsFile: new(body.ConsumerOffsetSerializeWrapper)}
	names, _ := vfs.OS.List(t.dir) // the tables above report a directory that cannot be read
	for _, name := range names {
		if forms[name] == nil && (path.Ext(name) == ".json" || name == "timermetrics" || name == "transactionMetrics") {
			forms[name] = new(fastjson.Value)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(forms)) {
		if err := persist.Verify(vfs.OS, path.Join(t.dir, name), forms[name]); err != nil {
			findings = append(findings, store.Finding{Kind: "damaged-table", File: path.Join(t.dir, name), Detail: err.Error(),
				Advice: "restore it from a replica, a backup or its .bak file, which may lack the last change"})
		}
	}
	for _, name := range tablelog.Incomplete(vfs.OS, t.dir) {
		findings = append(findings, store.Finding{Kind: "incomplete-table", File: path.Join(t.dir, name),
			Detail: "its latest changes are in a journal, which Skylark reads and Java's broker does not",
			Repair: "merge the journal into the file"})
	}
	return findings
}

func (t tables) Repair() error { return tablelog.Complete(vfs.OS, t.dir, t.log) }
