package main

import (
	"cmp"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	_ "github.com/goreleaser/nfpm/v2/rpm"
)

const packageDir = "deploy/package/"

// configFiles has the file of each server in /etc/skylark.
var configFiles = map[string]string{"standalone": "standalone.conf", "namesrv": "namesrv.conf", "broker": "broker.conf",
	"controller": "controller.conf", "proxy": "rmq-proxy.json"}

// packagePlacement has the manual and the files for monitoring.
func packagePlacement() (placement, error) {
	const doc = "/usr/share/doc/skylark"
	places := map[string]string{"docs": doc, "LICENSE": doc + "/copyright", "deploy/monitoring": "/usr/share/skylark"}
	for _, page := range topPages {
		places[page] = doc + "/" + page
	}
	return newPlacement(places)
}

func (r release) contents() (all files.Contents, err error) {
	add := func(kind, from, to, owner string, mode fs.FileMode) {
		all = append(all, &files.Content{Type: kind, Source: from, Destination: to,
			FileInfo: &files.ContentFileInfo{Owner: owner, Group: owner, Mode: mode, MTime: r.time}})
	}
	add(files.TypeFile, r.binary(), "/usr/bin/skylark", "root", 0o755)
	for _, name := range scriptNames {
		add(files.TypeSymlink, "skylark", "/usr/bin/"+name, "root", 0o777)
	}
	docs, err := packagePlacement()
	if err != nil {
		return nil, err
	}
	dirs := map[string]bool{}
	for _, file := range slices.Sorted(maps.Keys(docs)) {
		// Unlike dpkg, rpm removes only the directories that are listed.
		if dir := path.Dir(docs[file]); !dirs[dir] {
			dirs[dir] = true
			add(files.TypeDir, "", dir, "root", 0o755)
		}
		content, err := docs.read(file)
		staged := filepath.Join(r.work, file)
		if err := cmp.Or(err, os.MkdirAll(filepath.Dir(staged), 0o755), os.WriteFile(staged, content, 0o644)); err != nil {
			return nil, err
		}
		add(files.TypeFile, staged, docs[file], "root", 0o644)
	}
	add(files.TypeDir, "", "/var/lib/skylark", "skylark", 0o750)
	add(files.TypeDir, "", "/etc/skylark", "skylark", 0o750) // a server saves the settings that commands change
	unit, err := os.ReadFile(packageDir + "skylark.service.in")
	for server, conf := range configFiles {
		name := "skylark-" + server + ".service"
		text := strings.NewReplacer("@SERVER@", server, "@CONFIG@", conf).Replace(string(unit))
		err = cmp.Or(err, os.WriteFile(filepath.Join(r.work, name), []byte(text), 0o644))
		add(files.TypeFile, filepath.Join(r.work, name), "/usr/lib/systemd/system/"+name, "root", 0o644)
		add(files.TypeConfigNoReplace, packageDir+conf, "/etc/skylark/"+conf, "skylark", 0o640)
	}
	return all, err
}

func (r release) linuxPackage(format string) func(io.Writer) error {
	return func(w io.Writer) error {
		packager, err := nfpm.Get(format)
		if err != nil {
			return err
		}
		info := &nfpm.Info{Name: "skylark", Arch: r.arch, Version: r.version, Section: "net", License: "Apache-2.0",
			Maintainer: "The Skylark authors", Description: "Message broker that replaces Apache RocketMQ's servers", MTime: r.time}
		info.Depends = []string{map[string]string{"deb": "passwd", "rpm": "/usr/sbin/useradd"}[format]}
		info.Scripts = nfpm.Scripts{PreInstall: packageDir + "add-user", PostInstall: packageDir + "reload-units",
			PreRemove: packageDir + "stop-units", PostRemove: packageDir + "reload-units"}
		info.RPM.BuildHost = "localhost"
		if info.Contents, err = r.contents(); err != nil {
			return err
		}
		return packager.Package(nfpm.WithDefaults(info), w)
	}
}
