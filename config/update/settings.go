package update

import (
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"skylark/codec"
	"skylark/config"
	"skylark/internal/vfs"
	"skylark/internal/wording"
	"skylark/reactor/rpc"
)

// Settings are those of one server, with the file in which changes are kept.
type Settings struct {
	Set *config.Set
	FS  vfs.FS
	Log *slog.Logger
	// File is where the settings are saved, BlackList the keys of configBlackList. Both are asked at each change.
	File      func() string
	BlackList func() string
	// Changed, if not nil, puts the new values into force in parts that keep a copy. Its calls do not overlap.
	Changed func() error
	// RouteAddr, if not nil, returns the address that clients are given. Changed may alter it.
	RouteAddr func() string

	changing sync.Mutex        // from a change to its file
	unsaved  map[string]string // changes that are not in the file yet
}

// Show answers with all settings, secrets hidden.
func (s *Settings) Show(r *rpc.Request) { r.ReplyBody([]byte(s.Set.Describe())) }

// Change takes over the properties in the body of the request, all or none, saves them and says which of them wait for a
// restart.
func (s *Settings) Change(r *rpc.Request) {
	if len(r.Cmd.Body) == 0 {
		r.OK()
		return
	}
	f, err := config.Parse(string(r.Cmd.Body), "body")
	if err != nil {
		r.ReplyError(codec.RespSystemError, "string2Properties error: "+err.Error())
		return
	}
	s.changing.Lock()
	defer s.changing.Unlock()
	changes, err := s.Set.Apply(f.Map(), config.BlackList(s.BlackList()))
	var forbidden *config.ForbiddenError
	switch {
	case errors.As(err, &forbidden):
		replyf(r, codec.RespNoPermission, "Can not update config in black list. %s", strings.Join(forbidden.Keys, ", "))
		return
	case err != nil:
		replyf(r, codec.RespInvalidParameter, "%v", err)
		return
	}
	if len(changes) == 0 && len(s.unsaved) == 0 {
		r.OK()
		return
	}
	if s.unsaved == nil {
		s.unsaved = map[string]string{}
	}
	var remarks []*wording.Text
	for _, c := range changes {
		s.unsaved[c.Key] = c.New // never masked: secrets cannot be changed
		if c.NoEffect != "" {
			s.Log.Warn("setting has no effect", "key", c.Key, "reason", c.NoEffect)
			remarks = append(remarks, wording.Textf("%s has no effect: %s", c.Key, strings.TrimSuffix(c.NoEffect, ".")))
		}
		s.Log.Info("setting changed", "key", c.Key, "old", c.Old, "new", c.New, "live", c.Live, "remote", r.Conn().RemoteAddr())
	}
	route := s.routeAddr()
	var applyErr error
	if s.Changed != nil {
		applyErr = s.Changed()
	}
	if err := s.save(); err != nil {
		replyf(r, codec.RespSystemError, "the change is in force but could not be saved: %v", errors.Join(err, applyErr))
		return
	}
	if applyErr != nil { // unsaved stays, so that a repeated request tries again
		replyf(r, codec.RespSystemError, "the change is saved but not fully in force: %v", applyErr)
		return
	}
	clear(s.unsaved)
	if now := s.routeAddr(); now != route {
		remarks = append(remarks, wording.Textf("routes lead to %s at once, but the bound ports stay until a restart", now))
		for i, c := range changes {
			changes[i].Live = c.Live || c.Key == "listenPort"
		}
	}
	remarks = append(remarks, s.restartRemarks(changes)...)
	replyf(r, codec.RespSuccess, "%v", wording.Join(remarks, "; "))
}

func replyf(r *rpc.Request, code int, format string, args ...any) {
	remark := wording.Textf(format, args...)
	r.Reply(wording.Attach(r.Cmd, codec.NewResponse(r.Cmd, code, remark.Error()), remark))
}

func (s *Settings) routeAddr() string {
	if s.RouteAddr == nil {
		return ""
	}
	return s.RouteAddr()
}

// restartRemarks name the changes that wait for a restart, and those that a restart loses.
func (s *Settings) restartRemarks(changes config.Changes) (remarks []*wording.Text) {
	var kept config.Changes
	lost := map[string][]string{}
	for _, c := range changes {
		switch why := s.Set.Unkept(c.Key, s.File()); {
		case why == "" || c.NoEffect != "":
			kept = append(kept, c)
		case c.Live:
			lost[why] = append(lost[why], c.Key)
		default:
			lost[why] = append(lost[why], c.Key+" (which needs a restart)")
		}
	}
	if keys := kept.RestartKeys(); len(keys) > 0 {
		remarks = append(remarks, wording.Textf("after a restart: %s", strings.Join(keys, ", ")))
	}
	for _, why := range slices.Sorted(maps.Keys(lost)) {
		keys := strings.Join(lost[why], ", ")
		s.Log.Warn("a restart will lose changed settings", "keys", keys, "reason", why)
		remarks = append(remarks, wording.Textf("not kept over a restart, because %s: %s", why, keys))
	}
	return remarks
}

// save puts the changes into the file as it is now, so that edits since the start survive. It keeps the former file as .bak.
func (s *Settings) save() error {
	file := s.File()
	text, err := vfs.ReadFile(s.FS, file)
	missing := errors.Is(err, fs.ErrNotExist)
	if missing {
		text, err = []byte(s.Set.Text()), vfs.MkdirAllSync(s.FS, path.Dir(file))
	}
	if err != nil {
		return err
	}
	current, err := config.Parse(string(text), file)
	if err != nil {
		return err
	}
	s.addLogFileSize()
	if text = []byte(current.Edited(s.unsaved)); missing {
		return vfs.WriteFileAtomic(s.FS, file, text, true)
	}
	return vfs.OrInPlace(replaceFile(s.FS, file, text), s.FS, file, text)
}

// addLogFileSize saves the size that a small store has chosen along with commitLogMaxBytes. The next start checks one
// against the other before it looks at the store.
func (s *Settings) addLogFileSize() {
	const key = "mappedFileSizeCommitLog"
	if s.unsaved["commitLogMaxBytes"] == "" || s.Set.Snapshot() == nil || s.Set.Given(key) {
		return
	}
	if s.Set.Store().MappedFileSizeCommitLog != config.DefaultMessageStoreConfig().MappedFileSizeCommitLog {
		s.unsaved[key], _ = s.Set.Lookup(key)
	}
}

// replaceFile replaces an existing file atomically. On a real disk it follows symbolic links and keeps the permissions,
// because the file may hold secrets.
func replaceFile(fsys vfs.FS, name string, data []byte) (err error) {
	if fsys == vfs.OS {
		if name, err = filepath.EvalSymlinks(name); err != nil {
			return err
		}
		info, err := os.Stat(name)
		if err != nil {
			return err
		}
		fsys = withMode{fsys, info.Mode().Perm()}
	}
	return vfs.WriteFileAtomic(fsys, name, data, true)
}

// withMode is the real file system with fixed permissions for new files.
type withMode struct {
	vfs.FS
	mode fs.FileMode
}

func (w withMode) Create(name string) (vfs.File, error) {
	if err := os.WriteFile(name, nil, 0o600); err != nil { // private from the start
		return nil, err
	}
	f, err := w.FS.Create(name)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(name, w.mode); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
