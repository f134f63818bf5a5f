package replicas

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strconv"
	"strings"

	"skylark/internal/persist"
	"skylark/internal/vfs"
)

// ErrIdentity marks a file that does not tell this broker's id.
var ErrIdentity = errors.New("replicas: the broker identity cannot be used")

// TempSuffix is behind the path of brokerIdentity while an id is applied for.
const TempSuffix = "-temp"

// Identity is the id that the controllers gave to a broker (Java BrokerMetadata, TempBrokerMetadata).
type Identity struct {
	Cluster, Name string
	ID            int64  // 0: none
	CheckCode     string // host:port;ms of an id that is being applied for, "" of one that was given
}

// String is the content of the file.
func (i Identity) String() string {
	s := i.Cluster + "#" + i.Name + "#" + strconv.FormatInt(i.ID, 10)
	if i.CheckCode != "" {
		s += "#" + i.CheckCode
	}
	return s
}

// LoadIdentity reads brokerIdentity (path), or brokerIdentity-temp of an id that was not confirmed yet. A missing or empty
// file is none. One of another cluster or broker name is an error that says so (ErrIdentity): the directory belongs to
// another broker.
//
// Java's file has no checksum, and one changed bit makes it the identity of another replica. So it is compared with a copy
// that has one. The copy stands in for a file that cannot be read; if the two name different ids, the operator must choose.
func LoadIdentity(fsys vfs.FS, path, cluster, name string) (Identity, error) {
	id, err := readIdentity(fsys, path, cluster, name)
	copied := identityFile(fsys, path, cluster, name).Read(persist.Copy)
	if _, statErr := fsys.Stat(path); copied.Err != nil || errors.Is(statErr, fs.ErrNotExist) {
		return id, err // removing the file is the way to ask for a new id
	}
	if err == nil && id.ID != 0 && id.ID != copied.Value.ID {
		return Identity{}, fmt.Errorf("%w: %s has id %d, but this broker last ran with id %d; write %q to that file, or run "+
			"`rm %s` if the new id is intended", ErrIdentity, path, id.ID, copied.Value.ID, copied.Value, path+persist.Copy)
	}
	return copied.Value, nil
}

// identityFile is brokerIdentity. Only its copy is read this way, which must be spelled as Save writes it.
func identityFile(fsys vfs.FS, path, cluster, name string) persist.File[Identity] {
	parse := func(data []byte) (Identity, error) {
		id, err := parseIdentity(string(data), cluster, name, false)
		if err == nil && id.String() != string(data) {
			err = ErrIdentity
		}
		return id, err
	}
	return persist.File[Identity]{FS: fsys, Path: path, Parse: parse, CopySeal: persist.HexLine}
}

// Mend saves a confirmed identity again if its file or the copy is damaged or missing.
func (i Identity) Mend(fsys vfs.FS, path string, log *slog.Logger) error {
	if i.ID == 0 || i.CheckCode != "" {
		return nil
	}
	if stored, err := readIdentity(fsys, path, i.Cluster, i.Name); stored != i {
		log.Error("the broker identity is damaged, its copy is taken", "file", path, "err", err)
	} else if identityFile(fsys, path, i.Cluster, i.Name).Read(persist.Copy).Err == nil {
		return nil
	}
	return i.Save(fsys, path)
}

func readIdentity(fsys vfs.FS, path, cluster, name string) (Identity, error) {
	for _, temp := range []bool{false, true} {
		file := path
		if temp {
			file += TempSuffix
		}
		data, err := vfs.ReadFile(fsys, file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return Identity{}, fmt.Errorf("replicas: %w", err)
		}
		text := strings.TrimSpace(string(data))
		if text == "" {
			continue
		}
		id, err := parseIdentity(text, cluster, name, temp)
		if err != nil {
			return Identity{}, fmt.Errorf("%w: %s: %w; correct the settings or the file, or run `rm %[2]s` to apply for a new id",
				ErrIdentity, file, err)
		}
		return id, nil
	}
	return Identity{}, nil
}

func parseIdentity(text, cluster, name string, temp bool) (Identity, error) {
	rest, ok := strings.CutPrefix(text, cluster+"#"+name+"#")
	if !ok {
		return Identity{}, fmt.Errorf("it is %q, want brokerClusterName %q and brokerName %q", text, cluster, name)
	}
	number, code, hasCode := strings.Cut(rest, "#")
	id, err := strconv.ParseInt(number, 10, 64)
	switch {
	case err != nil || id < 1:
		return Identity{}, fmt.Errorf("%q is no broker id", number)
	case temp && (!hasCode || code == ""):
		return Identity{}, fmt.Errorf("%q has no check code", text)
	case !temp:
		code = ""
	}
	return Identity{Cluster: cluster, Name: name, ID: id, CheckCode: code}, nil
}

// Save writes the file that i belongs in, durably; that of an id that was given takes the temporary one away.
func (i Identity) Save(fsys vfs.FS, path string) error {
	f := identityFile(fsys, path, i.Cluster, i.Name)
	if i.CheckCode != "" {
		return f.Write([]byte(i.String()), TempSuffix)
	}
	if err := f.Write([]byte(i.String()), persist.Copy, persist.Main); err != nil {
		return err
	}
	return f.Remove(TempSuffix)
}
