package config

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"skylark/internal/wording"
)

// Sources are the places that settings come from. Each may be empty.
type Sources struct {
	// File is the configuration file. Changes at run time are saved to it.
	File *File
	// Args holds the settings of the command line, which override all others.
	Args *File
	// Getenv reads the environment. If it is not nil, the -D options in JAVA_OPT and JAVA_OPT_EXT and the file that
	// tls.config.file names are read too.
	Getenv func(name string) string
	// IgnoreHome reports -Duser.home instead of applying it, for programs that choose the directories themselves.
	IgnoreHome bool
}

// Load is LoadSources with a file alone; nil means no file and only settles defaults.
func (s *Set) Load(f *File) (warnings []Problem, err error) { return s.LoadSources(Sources{File: f}) }

// LoadSources reads all sources, then computes the values that follow from others. Call it once, before the server
// starts. Warnings are for the log; with an error, a Problems, nothing was taken over.
func (s *Set) LoadSources(src Sources) (warnings []Problem, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sn, rep := s.next.clone(), &report{file: src.File}
	java := readJavaOptions(src, sn, rep)
	rep.use(java.defaults...)
	rep.use(src.File)
	rep.use(java.overrides...)
	if src.Getenv != nil {
		rep.use(readTLSFile(sn, src.Args, rep))
	}
	rep.use(src.Args)
	extra := map[string]string{}
	for _, f := range rep.sources {
		s.bind(sn, f, rep, extra)
	}
	if len(rep.bad) == 0 {
		s.moveHome(sn, java.home, rep)
		findGarbledPaths(sn, rep)
		s.settle(sn, rep)
		s.check(sn, rep)
		s.checkSupport(sn, rep)
	}
	if len(rep.bad) > 0 {
		return rep.warnings, rep.err()
	}
	s.file, s.extra, s.next, s.sources = src.File, extra, sn, rep.sources
	s.publish(sn.clone())
	return rep.warnings, nil
}

// Given reports whether one of the loaded sources sets key.
func (s *Set) Given(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, _ := lastEntry(s.sources, key)
	return f != nil
}

// Unkept says why the next start would not take the value of key from file, to which a change is saved. It is empty if it
// would.
func (s *Set) Unkept(key, file string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file == nil || s.file.Name != file && !sameFile(s.file.Name, file) {
		return "the server was not started with -c " + file
	}
	if f, _ := lastEntry(s.sources[slices.Index(s.sources, s.file)+1:], key); f != nil {
		return f.Name + " overrides " + file
	}
	return ""
}

// bind puts the entries of f into sn. As in Java, a value that a later one replaces is not checked.
func (s *Set) bind(sn snapshot, f *File, rep *report, extra map[string]string) {
	seen := make(map[string]int)
	for i := range f.Entries {
		e := &f.Entries[i]
		problem := func(reason any) Problem {
			return Problem{File: f.Name, Line: e.Line, Key: e.Key, Value: sn.mask(e.Key, e.Value), Msg: rep.message(reason)}
		}
		warn := func(msg string) { rep.warnings = append(rep.warnings, problem(msg)) }
		if line := seen[e.Key]; line > 0 {
			warn(fmt.Sprintf("stands in line %d already; this one counts", line))
		}
		seen[e.Key] = e.Line
		if _, last := lastEntry(rep.sources, e.Key); last != e {
			continue
		}
		if e.misread != "" {
			warn(e.misread)
		}
		_, field := sn.field(e.Key)
		if field == nil {
			extra[e.Key] = e.Value
			warn(sn.unknown(e.Key, len(extra) <= maxHints).Error())
			continue
		}
		_, want := sn.set(e.Key, e.Value)
		mistake := literalMistake(field, e.Value)
		switch {
		case want == nil && mistake != "":
			warn(mistake)
		case want == nil:
		case s.tolerates(field, e.Value):
			warn(want.Error() + "; the default is used")
		case mistake != "":
			rep.bad = append(rep.bad, problem(wording.Errorf("%v; %s", want, mistake)))
		default:
			rep.bad = append(rep.bad, problem(want))
		}
	}
}

// tolerates reports whether an invalid value is harmless: an empty number, which Java skips, or a number out of range
// for a key without effect.
func (s *Set) tolerates(f *field, value string) bool {
	if f.kind != reflect.Int && f.kind != reflect.Int64 {
		return false
	}
	_, err := strconv.ParseInt(value, 10, 64)
	return value == "" || err == nil && declared(f.key, s.server).effect != works
}
