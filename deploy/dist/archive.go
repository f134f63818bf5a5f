package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// tarFile writes entries that depend only on the commit. It keeps the first error.
type tarFile struct {
	w    *tar.Writer
	time time.Time
	err  error
	// owner has the entries that are added from now on.
	owner int
	dirs  map[string]bool
}

func (r release) newTar(w io.Writer) *tarFile {
	return &tarFile{w: tar.NewWriter(w), time: r.time, dirs: map[string]bool{".": true}}
}

// add also adds the missing directories above an entry.
func (t *tarFile) add(h tar.Header, content []byte) {
	name := path.Clean(h.Name)
	if t.dirs[name] = true; !t.dirs[path.Dir(name)] {
		t.add(tar.Header{Name: path.Dir(name) + "/", Mode: 0o755}, nil)
	}
	h.ModTime, h.Size, h.Uid, h.Gid = t.time, int64(len(content)), t.owner, t.owner
	if t.err = cmp.Or(t.err, t.w.WriteHeader(&h)); t.err == nil {
		_, t.err = t.w.Write(content)
	}
}

// copy adds a file, or all files below a directory.
func (t *tarFile) copy(from, to string, mode int64) {
	err := filepath.WalkDir(from, func(file string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(file)
		t.add(tar.Header{Name: path.Join(to, strings.TrimPrefix(file, from)), Mode: mode}, content)
		return err
	})
	t.err = cmp.Or(t.err, err)
}

// programs adds the binary under all its names.
func (t *tarFile) programs(binary, dir string) {
	t.copy(binary, dir+"/skylark", 0o755)
	for _, name := range scriptNames {
		t.link(dir+"/"+name, "skylark")
	}
}

func (t *tarFile) link(name, target string) {
	t.add(tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target, Mode: 0o777}, nil)
}

func (t *tarFile) close() error { return cmp.Or(t.err, t.w.Close()) }

// installation adds bin/ and conf/ as RocketMQ has them.
func (t *tarFile) installation(binary, home string, conf map[string]string) {
	bin := home + "/bin/"
	launcher, err := os.ReadFile("deploy/archive/launch.in")
	t.err = cmp.Or(t.err, err)
	t.copy(binary, bin+"skylark", 0o755)
	t.copy("deploy/archive/mqshutdown", bin+"mqshutdown", 0o755)
	t.copy("deploy/archive/tools.sh", bin+"tools.sh", 0o755)
	for _, name := range scriptNames { // scripts and not links, because RocketMQ's guides run them with sh
		command := name
		if name != "mqadmin" {
			command = strings.TrimPrefix(name, "mq")
		}
		t.add(tar.Header{Name: bin + name, Mode: 0o755}, bytes.ReplaceAll(launcher, []byte("@COMMAND@"), []byte(command)))
	}
	for _, name := range slices.Sorted(maps.Keys(conf)) {
		t.add(tar.Header{Name: home + "/conf/" + name, Mode: 0o644}, []byte(conf[name]))
	}
}

func (r release) archive(w io.Writer) error {
	zipped := gzip.NewWriter(w)
	t := r.newTar(zipped)
	t.installation(r.binary(), r.name(), samples())
	places := map[string]string{}
	for _, name := range append([]string{"LICENSE", "docs", "deploy/monitoring", "deploy/helm", "deploy/compose.yaml"},
		topPages...) {
		places[name] = r.name() + "/" + name
	}
	docs, err := newPlacement(places)
	if err != nil {
		return err
	}
	for _, file := range slices.Sorted(maps.Keys(docs)) {
		content, err := docs.read(file)
		if err != nil {
			return err
		}
		t.add(tar.Header{Name: docs[file], Mode: 0o644}, content)
	}
	return cmp.Or(t.close(), zipped.Close())
}
