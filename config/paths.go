package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"
)

// pathKeys name the files and directories that hold a server's data.
var pathKeys = []string{"storePathRootDir", "storePathCommitLog", "storePathDLedgerCommitLog", "storePathEpochFile",
	"storePathBrokerIdentity", "readOnlyCommitLogStorePaths", "kvConfigPath", "configStorePath", "controllerStorePath",
	"tieredStoreFilePath"}

func isPathKey(key string) bool { return slices.Contains(pathKeys, key) }

// holdsData reports whether name is a file or a directory that is not empty.
func holdsData(name string) bool {
	if entries, err := os.ReadDir(name); err == nil {
		return len(entries) > 0
	}
	_, err := os.Stat(name)
	return err == nil
}

// isMissing reports whether err says that a path leads nowhere.
func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

func sameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// moveHome moves the paths that no source sets into dir, Java's user.home. It never leaves existing data behind.
func (s *Set) moveHome(sn snapshot, dir string, rep *report) {
	if dir == "" || s.server == inProxy {
		return
	}
	move := func(key, below string) {
		if rep.given(key) {
			return
		}
		from, to := home(below), filepath.Join(dir, below)
		switch {
		case !holdsData(from) || sameFile(from, to):
			if _, want := sn.set(key, to); want != nil {
				rep.add("user.home", dir, want)
			}
		case holdsData(to):
			rep.add("user.home", dir, fmt.Sprintf("both %s and %s hold data; set %s to the one to use", from, to, key))
		default:
			rep.warn("user.home", dir, fmt.Sprintf("not applied to %s, because the data is in %s and not in %s", key, from, to))
		}
	}
	settings := "controller/controller.properties"
	switch s.server {
	case inBroker:
		move("storePathRootDir", "store")
		return
	case inNamesrv:
		move("kvConfigPath", "namesrv/kvConfig.json")
		settings = "namesrv/namesrv.properties"
	}
	if rep.file == nil {
		move("configStorePath", settings)
	}
	if s.server == inController || pick[NamesrvConfig](sn).EnableControllerInNamesrv {
		move("controllerStorePath", "DledgerController")
	}
}

// findGarbledPaths looks for the data of a Java server under the names that Java made of paths outside ASCII. Java
// reads the file as Latin-1, and in an ASCII locale it then writes '?' for every such character.
func findGarbledPaths(sn snapshot, rep *report) {
	masked := func(name string) string {
		return strings.Map(func(r rune) rune {
			if r >= utf8.RuneSelf {
				return '?'
			}
			return r
		}, name)
	}
	for _, key := range pathKeys {
		obj, f := sn.field(key)
		if f == nil || isASCII(f.get(obj)) {
			continue
		}
		name := f.get(obj)
		garbled := []string{decodeLatin1(name), masked(decodeLatin1(name)), masked(name)}
		switch i := slices.IndexFunc(garbled, holdsData); {
		case i < 0 || sameFile(name, garbled[i]):
		case holdsData(name):
			rep.warn(key, name, "using "+name+", but Java reads this path as "+garbled[i]+", which holds data too")
		default:
			sn.set(key, garbled[i])
			rep.warn(key, name, "using "+garbled[i]+", because Java reads the path that way and the data is there")
		}
	}
}
