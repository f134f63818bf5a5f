package ops

import (
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/networks"
	"skylark/internal/shared/ackrisk"
)

// BrokerStatus is a row of the cluster's overview. Rates are messages per second over the last 10 seconds.
type BrokerStatus struct {
	Broker
	Role    string `json:"role"`
	Version string `json:"version"`
	// Replication is one of single, in sync, catching up and disconnected, or empty if the broker does not tell.
	Replication   string    `json:"replication"`
	BehindBytes   int64     `json:"behindBytes"`
	InRate        float64   `json:"inRate"`
	OutRate       float64   `json:"outRate"`
	SendP99Millis float64   `json:"sendP99Millis"`
	DiskUsed      float64   `json:"diskUsed"`
	LogBytes      int64     `json:"logBytes" table:"-"`
	Started       time.Time `json:"started,omitzero" table:"-"`
	Error         string    `json:"error,omitempty" table:"-"`
	// NetworkAddrs are the broker's own addresses by network, and MasterAddrs those that follow its group's master.
	NetworkAddrs map[string]string `json:"networkAddrs,omitempty" table:"optional"`
	MasterAddrs  map[string]string `json:"masterAddrs,omitempty" table:"optional"`

	logEnd    int64
	tellsLink bool // Activated is kept, which Java does not do
	ha        *body.HARuntimeInfo
	settings  map[string]string // only of the first replica that answers
}

// RuntimeInfo is what a broker says about itself.
type RuntimeInfo map[string]string

// Number returns the first number of a value, or 0.
func (r RuntimeInfo) Number(key string) float64 {
	first, _, _ := strings.Cut(r[key], " ")
	if n, err := strconv.ParseFloat(first, 64); err == nil && !math.IsNaN(n) && !math.IsInf(n, 0) {
		return n
	}
	return 0
}

// OutRate covers the spellings of 4.x and 5.x.
func (r RuntimeInfo) OutRate() float64 {
	return max(r.Number("getTransferredTps"), r.Number("getTransferedTps"))
}

// sendP99Millis prefers Skylark's time of the whole request to the time of the append.
func (r RuntimeInfo) sendP99Millis() float64 {
	for field := range strings.FieldsSeq(r["latency_send"]) {
		if d, err := time.ParseDuration(strings.TrimPrefix(field, "p99=")); err == nil {
			return float64(d) / float64(time.Millisecond)
		}
	}
	return r.Number("putLatency99")
}

// RuntimeInfo asks one broker.
func (s *Session) RuntimeInfo(ctx context.Context, b Broker) (RuntimeInfo, error) {
	table, err := Decode[body.KVTable](s.Call(ctx, b, Request(codec.ReqGetBrokerRuntimeInfo, nil)))
	return table.Table, err
}

// ListBrokers describes every broker, also those that do not answer.
func (s *Session) ListBrokers(ctx context.Context, _ *struct{}) (*Page[BrokerStatus], error) {
	brokers, err := s.Brokers(ctx)
	if err != nil {
		return nil, err
	}
	list, err := s.brokerStatuses(ctx, brokers)
	return pageOf(ListArgs{}, list), err
}

func (s *Session) brokerStatuses(ctx context.Context, brokers []Broker) ([]BrokerStatus, error) {
	_, _ = s.Readers(ctx) // for its warnings
	list, errs := make([]BrokerStatus, len(brokers)), make([]error, len(brokers))
	parallel(len(list), func(i int) { list[i], errs[i] = s.brokerStatus(ctx, brokers[i]) })
	if len(errs) > 0 && !slices.ContainsFunc(errs, func(err error) bool { return KindOf(err) != Denied }) {
		return nil, errs[0]
	}
	for i, err := range errs {
		if err != nil {
			s.missing(err)
			list[i].Role, list[i].Error = "unreachable", s.text(err)
		}
	}
	for i := range list {
		list[i].judgeReplication(list)
	}
	parallel(len(list), func(i int) {
		for j := range i {
			if errs[j] == nil && brokers[j].Name == brokers[i].Name {
				return
			}
		}
		if errs[i] == nil {
			list[i].settings, _ = s.BrokerSettings(ctx, brokers[i]) // they only serve warnings
			s.countReplicas(ctx, brokers[i].Name, list[i].settings)
			if ackrisk.ExistsIn(list[i].settings) {
				s.warnf("%s: %s; %s", brokers[i].Name, ackrisk.Risk, ackrisk.Remedy)
			}
		}
	})
	s.compareAddrs(slices.DeleteFunc(slices.Clone(list), func(b BrokerStatus) bool { return b.Error != "" }))
	return list, nil
}

// compareAddrs warns of the mistakes in networkAddrs and masterAddrs that no broker can see by itself.
func (s *Session) compareAddrs(list []BrokerStatus) {
	for _, a := range list {
		for _, b := range list {
			if a.Name == b.Name && !maps.Equal(a.MasterAddrs, b.MasterAddrs) {
				s.warnf("the replicas of %s differ in masterAddrs", a.Name)
			}
			for network, addr := range a.MasterAddrs {
				if a.Name < b.Name && b.MasterAddrs[network] == addr {
					s.warnf("%s and %s have the same master address %s", a.Name, b.Name, addr)
				}
			}
			for network, addr := range a.NetworkAddrs {
				if other := b.NetworkAddrs[network]; other == "" && a.Cluster == b.Cluster {
					s.warnf("%v has no address in the network %s", b.Broker, network)
				} else if other == addr && a.Broker != b.Broker {
					s.warnf("several brokers have the address %s in the network %s", addr, network)
				}
			}
		}
	}
}

func (s *Session) brokerStatus(ctx context.Context, b Broker) (BrokerStatus, error) {
	info, err := s.RuntimeInfo(ctx, b)
	if err != nil {
		return BrokerStatus{Broker: b}, err
	}
	st := BrokerStatus{Broker: b, Role: "slave", Version: info["brokerVersionDesc"], InRate: info.Number("putTps"),
		OutRate: info.OutRate(), SendP99Millis: info.sendP99Millis(), DiskUsed: max(info.Number("commitLogDiskRatio"), 0),
		Started: fromMillis(int64(info.Number("bootTimestamp"))), logEnd: int64(info.Number("commitLogMaxOffset"))}
	st.LogBytes = st.logEnd - max(int64(info.Number("commitLogMinOffset")), 0)
	st.NetworkAddrs, st.MasterAddrs = networks.Of(info["networkAddrs"]), networks.Of(info["masterAddrs"])
	if b.ID == codec.MasterID {
		st.Role = "master"
	}
	st.ha, _ = Decode[*body.HARuntimeInfo](s.Call(ctx, b, Request(codec.ReqGetBrokerHAStatus, nil))) // 4.x has none
	st.tellsLink = info["handoverHeldTotal"] != "" && st.ha != nil && st.ha.HAClientRuntimeInfo != nil
	return st, nil
}

// inSyncBytes is how far behind a slave may be to count as in sync. The two logs are not measured at the same instant.
const inSyncBytes = 16 << 20

func (st *BrokerStatus) judgeReplication(all []BrokerStatus) {
	peers := slices.DeleteFunc(slices.Clone(all), func(o BrokerStatus) bool { return o.Name != st.Name || o.ID == st.ID })
	connected := false
	switch {
	case st.Error != "":
		return
	case st.ID != codec.MasterID:
		if len(peers) > 0 && peers[0].Role == "master" {
			st.BehindBytes = max(peers[0].logEnd-st.logEnd, 0)
			switch master := peers[0].ha; {
			case master == nil:
				connected = true
			case len(master.HAConnectionInfo) == 0:
			case st.tellsLink:
				connected = st.ha.HAClientRuntimeInfo.Activated
			case len(master.HAConnectionInfo) < len(peers): // some slave is cut off, but which is unknown
				return
			default:
				connected = true
			}
		}
	case len(peers) == 0 && (st.ha == nil || len(st.ha.HAConnectionInfo) == 0):
		st.Replication = "single"
		return
	case st.ha == nil:
		return
	default:
		connected = len(st.ha.HAConnectionInfo) >= len(peers)
		for _, c := range st.ha.HAConnectionInfo {
			st.BehindBytes = max(st.BehindBytes, c.Diff)
		}
	}
	switch {
	case !connected:
		st.Replication = "disconnected"
	case st.BehindBytes > inSyncBytes:
		st.Replication = "catching up"
	default:
		st.Replication = "in sync"
	}
}

// ListStats lists the runtime figures of the selected brokers.
func (s *Session) ListStats(ctx context.Context, a *ListArgs) (*Page[Setting], error) {
	answers, err := Gather(ctx, s, s.Brokers, func(b Broker) (RuntimeInfo, error) { return s.RuntimeInfo(ctx, b) })
	var list []Setting
	for _, r := range answers {
		for key, value := range r.Value {
			if a.matches(key) {
				list = append(list, Setting{r.Broker.Name, r.Broker.Addr, key, value})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b Setting) int { return strings.Compare(a.Key, b.Key) })
	return pageOf(*a, list), err
}
