package config

import "strings"

// idleSetting is a value other than the default that has no effect.
type idleSetting struct {
	declaration
	key, value string
}

// idle returns the settings of sn that differ from their defaults and have no effect.
func (s *Set) idle(sn snapshot) (out []idleSetting) {
	for i, obj := range sn {
		for _, f := range schemaOf(obj).fields {
			def := f.get(s.defaults[i])
			if last, _ := sn.field(f.key); last != obj || f.get(obj) == def {
				continue
			}
			d := declared(f.key, s.server)
			_, ofController := obj.(*ControllerConfig)
			ofController = ofController && !strings.HasPrefix(f.key, "metric") // the name server uses these too
			if ofController && s.server == inNamesrv && !pick[NamesrvConfig](sn).EnableControllerInNamesrv {
				d = declaration{effect: unsupported, why: "enableControllerInNamesrv is false"}
			}
			if (strings.HasPrefix(f.key, "dLeger") || f.key == "preferredLeaderId") &&
				!pick[MessageStoreConfig](sn).EnableDLegerCommitLog {
				d = declaration{effect: unsupported, why: "enableDLegerCommitLog is false"}
			}
			if f.key == "storeType" && f.get(obj) == "combine" {
				d = declaration{effect: unsupported, why: "the queues are kept in one store, as with storeType=default"}
			}
			if _, ofTier := obj.(*TieredConfig); ofTier && d.effect == works && pick[BrokerConfig](sn).MessageStorePlugIn == "" {
				d = declaration{effect: unsupported, why: "messageStorePlugIn is not " + TieredPlugIn}
			}
			if d.effect != works {
				out = append(out, idleSetting{d, f.key, f.shown(obj)})
			}
		}
	}
	return out
}

// checkSupport warns of unsupported settings and refuses those that it would be dangerous to ignore.
func (s *Set) checkSupport(sn snapshot, rep *report) {
	checkTLS(sn, rep)
	if s.server == inBroker {
		checkTiered(sn, rep)
	}
	for _, is := range s.idle(sn) {
		if is.effect == unsupported {
			rep.warn(is.key, is.value, "not supported, has no effect: "+is.why)
		}
	}
}

// IrrelevantKeys returns the keys that differ from their defaults but only tune Java's implementation.
func (s *Set) IrrelevantKeys() (keys []string) {
	for _, is := range s.idle(*s.running.Load()) {
		if is.effect == irrelevant {
			keys = append(keys, is.key)
		}
	}
	return keys
}

// Lister lists the names in a directory.
type Lister interface {
	List(dir string) ([]string, error)
}

// Check returns a Problems if the running values ask for protection that the server does not give, or point to data in
// files that it would not see. It writes nothing. Servers call it before they start, because a program can set values
// without Load.
func (s *Set) Check(files Lister) error {
	sn, rep := *s.running.Load(), &report{}
	s.checkSupport(sn, rep)
	if s.server == inBroker {
		checkJavaState(sn, files, rep)
	}
	if len(rep.bad) > 0 {
		return rep.bad
	}
	return nil
}
