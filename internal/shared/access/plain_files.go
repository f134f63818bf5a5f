package access

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"slices"
	"time"

	"skylark/internal/shared/acl"
	"skylark/internal/textenc"
	"skylark/internal/vfs"
)

const (
	reloadInterval = 250 * time.Millisecond
	maxPlainDepth  = 8 // of directories below conf/acl
)

// plainFile is a file of ACL 1.0.
type plainFile struct {
	name    string
	data    []byte         // as last read
	content *acl.PlainFile // the last valid content
}

// plainWatch is what the previous look at the files found.
type plainWatch struct {
	files   []plainFile
	problem string
}

func sameFiles(a, b []plainFile) bool {
	return slices.EqualFunc(a, b, func(a, b plainFile) bool { return a.name == b.name && bytes.Equal(a.data, b.data) })
}

func (s *Service) plainDir() string {
	return path.Join(s.home, "conf", "acl")
}

func (s *Service) mainPlainPath() string {
	return path.Join(s.home, s.o.Config.Own().PlainACLFile)
}

// listPlain lists the files in and below dir. parents are the directories on the way there, to which no link is followed.
func (s *Service) listPlain(dir string, parents []fs.FileInfo) (names []string, err error) {
	info, err := s.o.FS.Stat(dir)
	same := func(parent fs.FileInfo) bool { return os.SameFile(parent, info) }
	if errors.Is(err, fs.ErrNotExist) || slices.ContainsFunc(parents, same) {
		return nil, nil
	}
	if len(parents) > maxPlainDepth { // an error would keep the changes of all other files from taking effect
		if _, known := s.tooDeep.LoadOrStore(dir, true); !known {
			s.o.Log.Error("ACL files are left out: they lie too many directories deep", "directory", dir, "limit", maxPlainDepth)
		}
		return nil, nil
	}
	entries, err := s.o.FS.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	parents = append(parents, info)
	for _, entry := range entries {
		name := path.Join(dir, entry)
		if entry[0] == '.' { // editors and Kubernetes keep copies under such names
			continue
		}
		if ext := path.Ext(name); ext == ".yml" || ext == ".yaml" {
			names = append(names, name)
		} else if info, err := s.o.FS.Stat(name); err == nil && info.IsDir() {
			below, err := s.listPlain(name, parents)
			if err != nil {
				return nil, err
			}
			names = append(names, below...)
		}
	}
	return names, nil
}

// readPlain reads the files in the order of their precedence, without parsing them.
func (s *Service) readPlain() (files []plainFile, err error) {
	names, err := s.listPlain(s.plainDir(), nil)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(names, s.mainPlainPath()) {
		names = append(names, s.mainPlainPath())
	}
	for _, name := range names {
		data, err := vfs.ReadHead(s.o.FS, name, acl.MaxPlainBytes+1) // enough for the parser to refuse it
		if err == nil {
			files = append(files, plainFile{name: name, data: data})
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("ACL 1.0 (aclEnable) needs %s or a file in %s; check rocketmqHome", s.mainPlainPath(), s.plainDir())
	}
	return files, nil
}

// loadPlain reads the files and fails if any is broken.
func (s *Service) loadPlain() ([]plainFile, error) {
	files, err := s.readPlain()
	for i, f := range files {
		if files[i].content, err = acl.ParsePlain(f.name, f.data); err != nil {
			return nil, err
		}
		s.warnIfEmpty(&files[i])
		if info, err := s.o.FS.Stat(f.name); err == nil && info.Mode().Perm()&0o077 != 0 {
			s.o.Log.Warn("other users of this host can access a file with secrets; set its mode to 0600", "file", f.name)
		}
	}
	return files, err
}

func (s *Service) warnIfEmpty(f *plainFile) {
	if len(f.content.Accounts)+len(f.content.Trusted) == 0 {
		text, _ := textenc.DecodeYAML(string(f.data)) // it was parsed
		s.o.Log.Warn("an ACL file admits nobody: it is empty, or has neither accounts nor globalWhiteRemoteAddresses"+
			textenc.BlankHint(text).Error(), "file", f.name)
	}
}

// reloadPlain applies a change once it has seen the same content twice, so that it does not act on a half-written file.
func (s *Service) reloadPlain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	const kept = "an ACL file cannot be used; its last good rules stay in force"
	last := s.watch
	files, err := s.readPlain()
	s.watch = plainWatch{files, fmt.Sprint(err)}
	if err != nil && s.watch.problem != last.problem {
		s.o.Log.Error(kept, "error", err)
	}
	if err != nil || sameFiles(files, s.files) || !sameFiles(files, last.files) {
		return
	}
	for i, f := range files {
		if files[i].content, err = acl.ParsePlain(f.name, f.data); err == nil {
			s.warnIfEmpty(&files[i])
			continue
		}
		s.o.Log.Error(kept, "error", err)
		files[i].content = &acl.PlainFile{}
		if j := slices.IndexFunc(s.files, func(old plainFile) bool { return old.name == f.name }); j >= 0 {
			files[i].content = s.files[j].content
		}
	}
	s.files = files
	if err := s.publishPlain(); err != nil {
		s.o.Log.Error(kept, "error", err)
		return
	}
	s.o.Changed()
	s.Audit.write(slog.LevelInfo, "ACL files reloaded", "files", len(files), "users", len(s.state.Load().accounts))
}

func (s *Service) publishPlain() error {
	state, err := compilePlain(s.files)
	if err == nil {
		s.state.Store(state)
	}
	return err
}

// compilePlain merges the files. Of accounts with the same access key the first counts.
func compilePlain(files []plainFile) (*snapshot, error) {
	state := &snapshot{accounts: map[string]*account{}}
	for _, f := range files {
		for _, text := range f.content.Trusted {
			list, _ := acl.ParseAddresses(text) // ParsePlain has checked it
			state.trusted = append(state.trusted, list...)
		}
		for _, p := range f.content.Accounts {
			if state.accounts[p.AccessKey] != nil {
				continue
			}
			policies, err := p.Policies()
			if err != nil {
				return nil, fmt.Errorf("%s: account %s: %w", f.name, p.AccessKey, err)
			}
			a := newAccount(user{Name: p.AccessKey, Password: p.SecretKey, Policies: policies,
				Super: p.Admin && len(p.TopicPerms)+len(p.GroupPerms) == 0})
			a.admin = p.Admin
			a.trusted, _ = acl.ParseAddresses(p.Trusted)
			state.accounts[a.Name] = a
		}
	}
	return state, nil
}
