package config

import (
	"fmt"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"

	"skylark/internal/networks"
	"skylark/internal/textenc"
)

// dLedgerPeers splits "n0-host:port;n1-host:port".
func dLedgerPeers(list string) (ids, addrs []string, err error) {
	for _, part := range textenc.SplitList(list, ";") {
		id, addr, _ := strings.Cut(part, "-")
		switch addr = networks.Bracketed(addr); {
		case id == "" || CheckAddr(addr) != nil:
			return nil, nil, fmt.Errorf("%q is not id-host:port", part)
		case slices.Contains(ids, id) || slices.Contains(addrs, addr):
			return nil, nil, fmt.Errorf("%q repeats an id or an address", part)
		}
		ids, addrs = append(ids, id), append(addrs, addr)
	}
	return ids, addrs, nil
}

// quorumSettings returns the settings that stand for a DLedger group with members at addrs.
func quorumSettings(addrs []string) []Entry {
	return []Entry{{Key: "enableControllerMode", Value: "true"}, {Key: "controllerAddr", Value: strings.Join(addrs, ";")},
		{Key: "haAckRule", Value: "majority"}, {Key: "totalReplicas", Value: strconv.Itoa(len(addrs))},
		{Key: "asyncLearner", Value: "false"}, {Key: "syncFromLastFile", Value: "false"}}
}

// settleDLedger turns a member of a DLedger group into a replica of a quorum whose controllers are at dLegerPeers.
func settleDLedger(sn snapshot, rep *report) {
	b, store := pick[BrokerConfig](sn), pick[MessageStoreConfig](sn)
	if !store.EnableDLegerCommitLog {
		return
	}
	ids, addrs, err := dLedgerPeers(store.DLegerPeers)
	switch {
	case b.EnableControllerMode && b.ControllerAddr != strings.Join(addrs, ";"): // they are equal in what -p prints
		rep.add("enableDLegerCommitLog", "true", "want false together with enableControllerMode=true")
	case err != nil:
		rep.add("dLegerPeers", store.DLegerPeers, err)
	case len(ids) == 0:
		rep.add("dLegerPeers", store.DLegerPeers, "want the members as n0-host:port;n1-host:port;n2-host:port")
	case store.DLegerGroup == "":
		rep.add("dLegerGroup", "", "want a name")
	case !slices.Contains(ids, store.DLegerSelfId):
		rep.add("dLegerSelfId", store.DLegerSelfId, "want one of the ids in dLegerPeers: "+strings.Join(ids, ", "))
	default:
		if id := store.PreferredLeaderId; id != "" && !slices.Contains(ids, id) {
			rep.warn("preferredLeaderId", id, "has no effect: want one of the ids in dLegerPeers")
		}
		for _, e := range quorumSettings(addrs) {
			if obj, f := sn.field(e.Key); !slices.Contains([]string{e.Value, f.def, "false"}, f.get(obj)) {
				rep.warn(e.Key, f.get(obj), "has no effect: enableDLegerCommitLog makes it "+e.Value)
			}
			sn.set(e.Key, e.Value)
		}
	}
}

// checkDLedger keeps updates from undoing settleDLedger, and the broker's ports off the controller's.
func checkDLedger(sn snapshot, rep *report) {
	store := pick[MessageStoreConfig](sn)
	ids, addrs, _ := dLedgerPeers(store.DLegerPeers)
	self := slices.Index(ids, store.DLegerSelfId)
	if !store.EnableDLegerCommitLog || self < 0 || len(rep.bad) > 0 {
		return
	}
	for _, e := range quorumSettings(addrs) {
		if obj, f := sn.field(e.Key); f.get(obj) != e.Value {
			rep.add(e.Key, f.get(obj), "want "+e.Value+" with enableDLegerCommitLog=true")
		}
	}
	host, _, _ := net.SplitHostPort(addrs[self])
	if port := strconv.Itoa(store.HaListenPort); slices.Contains(addrs, net.JoinHostPort(host, port)) {
		rep.add("haListenPort", port, "want a port that is not in dLegerPeers: messages are replicated over a port of their own")
	}
}

// EmbeddedController returns the settings of the controller that runs beside a broker with enableDLegerCommitLog, or nil.
// It has the broker's network and TLS settings, and keeps its log in the broker's store.
func (s *Set) EmbeddedController() *Set {
	store := s.Store()
	if !store.EnableDLegerCommitLog {
		return nil
	}
	c := DefaultControllerConfig()
	c.ControllerDLegerGroup, c.ControllerDLegerPeers = store.DLegerGroup, store.DLegerPeers
	c.ControllerDLegerSelfId, c.ControllerStorePath = store.DLegerSelfId, path.Join(store.StorePathRootDir, "controller")
	c.ConfigStorePath = path.Join(c.ControllerStorePath, "controller.properties")
	set := newSet(inController, c, clone(s.Server()), clone(s.Client()), clone(s.Own()))
	set.settle, set.check = settleConfigStorePath, checkServer
	return set
}
