package config

import (
	"fmt"
	"strconv"
	"strings"

	"skylark/internal/networks"
	"skylark/internal/proxyproto"
)

// Ports that Java's servers listen on unless told otherwise.
const (
	DefaultBrokerPort     = 10911
	DefaultNamesrvPort    = 9876
	DefaultControllerPort = 19876
)

// NewBrokerSet holds what a broker has: BrokerConfig, NettyServerConfig, NettyClientConfig,
// MessageStoreConfig, AuthConfig, OwnConfig, TieredConfig, with listenPort 10911. After Load, as in Java's BrokerStartup:
// haListenPort 0 becomes listenPort + 1; a slave's accessMessageInMemoryMaxRatio is lowered by 10; without
// controller mode a master has brokerId 0 and a slave must have a larger one.
func NewBrokerSet() *Set {
	server, store := DefaultNettyServerConfig(), DefaultMessageStoreConfig()
	server.ListenPort = DefaultBrokerPort
	store.HaListenPort = 0
	tiered := withDefaults[TieredConfig]()
	s := newSet(inBroker, DefaultBrokerConfig(), server, DefaultNettyClientConfig(), store,
		DefaultAuthConfig(), DefaultOwnConfig(), tiered)
	s.settle = settleBroker
	s.check = checkBroker
	return s
}

// NewNamesrvSet holds what a name server has: NamesrvConfig, NettyServerConfig, NettyClientConfig,
// OwnConfig, and ControllerConfig for enableControllerInNamesrv, with listenPort 9876. Keys that the
// controller has too, as configStorePath, are the name server's when printed; that one is the loaded file,
// as in Java.
func NewNamesrvSet() *Set {
	server := DefaultNettyServerConfig()
	server.ListenPort = DefaultNamesrvPort
	s := newSet(inNamesrv, DefaultControllerConfig(), DefaultNamesrvConfig(), server,
		DefaultNettyClientConfig(), DefaultOwnConfig())
	s.settle = settleConfigStorePath
	s.check = checkNamesrv
	return s
}

// NewControllerSet holds what a controller has: ControllerConfig, NettyServerConfig, NettyClientConfig,
// OwnConfig, with listenPort 19876.
func NewControllerSet() *Set {
	server := DefaultNettyServerConfig()
	server.ListenPort = DefaultControllerPort
	s := newSet(inController, DefaultControllerConfig(), server, DefaultNettyClientConfig(), DefaultOwnConfig())
	s.settle = settleConfigStorePath
	s.check = checkServer
	return s
}

// settleConfigStorePath makes the configuration file the place where changes are saved.
func settleConfigStorePath(sn snapshot, rep *report) {
	if rep.file != nil {
		sn.set("configStorePath", rep.file.Name)
	}
}

func settleBroker(sn snapshot, rep *report) {
	b, store, server := pick[BrokerConfig](sn), pick[MessageStoreConfig](sn), pick[NettyServerConfig](sn)
	b.ListenPort = server.ListenPort
	if f := rep.file; f != nil && b.BrokerConfigPath == "" {
		b.BrokerConfigPath = f.Name
	}
	if store.HaListenPort <= 0 {
		store.HaListenPort = server.ListenPort + 1
	}
	settleDLedger(sn, rep)
	if store.BrokerRole == Slave {
		store.AccessMessageInMemoryMaxRatio = max(0, store.AccessMessageInMemoryMaxRatio-10)
	} else if !b.EnableControllerMode {
		if b.BrokerId > 0 {
			rep.warn("brokerId", strconv.FormatInt(b.BrokerId, 10), "has no effect: a master has the id 0, and a slave "+
				"needs brokerRole=SLAVE")
		}
		b.BrokerId = 0
	}
	if b.EnableControllerMode {
		b.BrokerId = max(b.BrokerId, 0) // the controller assigns the id
	}
	if hours, err := Hours(store.DeleteWhen); err == nil {
		padded := make([]string, len(hours))
		for i, hour := range hours {
			padded[i] = fmt.Sprintf("%02d", hour)
		}
		store.DeleteWhen = strings.Join(padded, ";")
	}
}

func checkBroker(sn snapshot, rep *report) {
	checkServer(sn, rep)
	b, store, server := pick[BrokerConfig](sn), pick[MessageStoreConfig](sn), pick[NettyServerConfig](sn)
	if store.BrokerRole == Slave && !b.EnableControllerMode && b.BrokerId <= 0 {
		rep.add("brokerId", strconv.FormatInt(b.BrokerId, 10), "want a number above 0 for a slave")
	}
	checkDLedger(sn, rep)
	checkQuorum(sn, rep)
	checkAddressServer(sn, rep)
	checkNetworkAddrs(sn, rep)
	if b.EnableControllerMode && b.ControllerAddr == "" {
		rep.add("controllerAddr", "", "want the addresses of the controllers for enableControllerMode=true")
	}
	if store.StorePathRootDir == "" {
		rep.add("storePathRootDir", "", "want a directory")
	}
	if b.BrokerName == "" {
		rep.add("brokerName", "", "want a name")
	}
	if b.BrokerClusterName == "" {
		rep.add("brokerClusterName", "", "want a name")
	}
	rep.addrs("namesrvAddr", b.NamesrvAddr)
	rep.addrs("controllerAddr", b.ControllerAddr)
	if p := server.ListenPort; p != 0 && p < 3 {
		rep.add("listenPort", strconv.Itoa(p), "want at least 3: the fast port is listenPort - 2")
	}
	if p := store.HaListenPort; p != 0 && (p == server.ListenPort || p == server.ListenPort-2) {
		rep.add("haListenPort", strconv.Itoa(p), "want a port other than listenPort and listenPort - 2")
	}
	if p := store.HaListenPort; p > 65535 {
		rep.add("listenPort", strconv.Itoa(server.ListenPort), "want less, for haListenPort is listenPort + 1")
	}
	if _, err := DelayLevels(store.MessageDelayLevel); err != nil {
		rep.add("messageDelayLevel", store.MessageDelayLevel, err)
	}
	if _, err := Hours(store.DeleteWhen); err != nil {
		rep.add("deleteWhen", store.DeleteWhen, err)
	}
	if n, least := pick[OwnConfig](sn).CommitLogMaxBytes, 2*int64(store.MappedFileSizeCommitLog); n > 0 && n < least {
		rep.add("commitLogMaxBytes", strconv.FormatInt(n, 10), fmt.Sprintf("want 0 for no limit, or at least %d bytes, "+
			"which is twice mappedFileSizeCommitLog", least))
	}
	rep.addr("haMasterAddress", store.HaMasterAddress)
}

func checkAddressServer(sn snapshot, rep *report) {
	const fetchKey, domainKey = "fetchNamesrvAddrByAddressServer", "rmqAddressServerDomain"
	b, domain := pick[BrokerConfig](sn), pick[OwnConfig](sn).AddressServerDomain
	switch {
	case !b.FetchNamesrvAddrByAddressServer:
		if domain != DefaultOwnConfig().AddressServerDomain {
			rep.warn(domainKey, domain, "has no effect without "+fetchKey+"=true")
		}
	case b.NamesrvAddr != "":
		rep.warn(fetchKey, "true", "has no effect while namesrvAddr is set")
	case domain == DefaultOwnConfig().AddressServerDomain:
		rep.warn(fetchKey, "true", "has no effect until "+domainKey+" names your server; the default is not asked")
	case CheckAddr(WithPort(domain, 1)) != nil:
		rep.add(domainKey, domain, "want one host or host:port")
	}
}

// checkQuorum looks at what haAckRule=majority needs.
func checkQuorum(sn snapshot, rep *report) {
	b, store, own := pick[BrokerConfig](sn), pick[MessageStoreConfig](sn), pick[OwnConfig](sn)
	switch {
	case own.HaAckRule != "majority", store.EnableDLegerCommitLog:
	case !b.EnableControllerMode:
		rep.add("haAckRule", own.HaAckRule, "want enableControllerMode=true: who has the majority's messages is known by "+
			"controllers")
	case store.TotalReplicas < 3:
		rep.add("totalReplicas", strconv.Itoa(store.TotalReplicas), "want the number of replicas, 3 or more, with "+
			"haAckRule=majority: more than half of two are both")
	}
}

// checkServer looks at what all servers have.
func checkServer(sn snapshot, rep *report) {
	checkHTTP(sn, rep)
	checkMetrics(sn, rep)
	own, server := pick[OwnConfig](sn), pick[NettyServerConfig](sn)
	rep.addr("advertiseAddr", own.AdvertiseAddr)
	rep.addr("haAdvertiseAddr", own.HaAdvertiseAddr)
	if _, err := proxyproto.ParseNetworks(own.ProxyProtocolTrustedNetworks); err != nil {
		rep.add("proxyProtocolTrustedNetworks", own.ProxyProtocolTrustedNetworks, err)
	}
	if low := own.OutboundLowWatermark; low >= own.OutboundHighWatermark {
		rep.add("outboundLowWatermark", strconv.Itoa(low),
			fmt.Sprintf("want less than outboundHighWatermark=%d", own.OutboundHighWatermark))
	}
	if low, high := server.WriteBufferLowWaterMark, server.WriteBufferHighWaterMark; high > 0 && low > high {
		rep.add("writeBufferLowWaterMark", strconv.Itoa(low),
			fmt.Sprintf("want at most writeBufferHighWaterMark=%d", high))
	}
}

// addr checks an address that may be unset.
func (r *report) addr(key, addr string) {
	if err := CheckAddr(networks.Bracketed(addr)); addr != "" && err != nil {
		r.add(key, addr, err)
	}
}

func (r *report) addrs(key, list string) {
	if _, err := SplitAddrs(list); err != nil {
		r.add(key, list, err)
	}
}

// importantKeys are those that -m prints (Java's ImportantField).
var importantKeys = []string{
	"brokerName", "brokerClusterName", "brokerId", "namesrvAddr", "listenPort", "brokerIP1",
	"recoverConcurrently", "autoCreateTopicEnable", "autoCreateSubscriptionGroup", "msgTraceTopicName",
	"traceTopicEnable", "rejectTransactionMessage", "fetchNameSrvAddrByDnsLookup",
	"fetchNamesrvAddrByAddressServer", "transactionTimeOut", "transactionCheckMax",
	"transactionCheckInterval", "aclEnable", "storePathRootDir", "storePathCommitLog",
	"storePathDLedgerCommitLog", "storePathEpochFile", "storePathBrokerIdentity",
	"disappearTimeAfterStart", "storeType", "flushIntervalCommitLog", "commitIntervalCommitLog",
	"flushCommitLogTimed", "deleteWhen", "fileReservedTime", "deleteFileBatchMax",
	"maxTransferBytesOnMessageInMemory", "maxTransferCountOnMessageInMemory",
	"maxTransferBytesOnMessageInDisk", "maxTransferCountOnMessageInDisk",
	"accessMessageInMemoryMaxRatio", "messageIndexEnable", "messageIndexSafe", "haMasterAddress",
	"brokerRole", "flushDiskType", "cleanFileForciblyEnable", "transientStorePoolEnable",
	"dispatchFromSenderThread", "wakeCommitWhenPutMessage", "wakeFlushWhenPutMessage",
	"enableCleanExpiredOffset", "totalReplicas", "inSyncReplicas", "minInSyncReplicas",
	"allAckInSyncStateSet", "enableAutoInSyncReplicas", "haFlowControlEnable",
}
