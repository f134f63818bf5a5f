package config

import (
	"slices"
	"strings"
)

// TieredPlugIn in messageStorePlugIn turns tiered storage on.
const TieredPlugIn = tieredPackage + "TieredMessageStore"

const tieredPackage = "org.apache.rocketmq.tieredstore."

// TieredConfig holds the keys of Java's tiered storage plug-in, and more for S3.
type TieredConfig struct {
	// TieredStorageLevel: DISABLE turns the tier off. At every other level it serves what the local log no longer has.
	TieredStorageLevel string `prop:"tieredStorageLevel" def:"NOT_IN_DISK"`
	// TieredBackendServiceProvider: Java's class for the files; only those of PosixFileSegment can be read.
	TieredBackendServiceProvider string `prop:"tieredBackendServiceProvider" is:"fixed"`
	// TieredStoreFilePath: the directory of the tier. With objectStoreEndpoint it is only searched for Java's files.
	TieredStoreFilePath string `prop:"tieredStoreFilePath" old:"tieredStoreFilepath" is:"fixed"`
	// ObjectStoreEndpoint: URL of an S3 server; https if it has no scheme.
	ObjectStoreEndpoint string `prop:"objectStoreEndpoint" is:"fixed"`
	// ObjectStoreBucket: the S3 bucket of the tier, which must exist.
	ObjectStoreBucket string `prop:"objectStoreBucket" is:"fixed"`
	// ObjectStoreRegion: region of the S3 bucket; empty asks the server.
	ObjectStoreRegion string `prop:"objectStoreRegion" is:"fixed"`
	// ObjectStoreAddressing: path or virtual-host, which puts the bucket into the host name. auto goes by the endpoint.
	ObjectStoreAddressing string `prop:"objectStoreAddressing" def:"auto" one:"auto|path|virtual-host" is:"fixed"`
	// ObjectStoreTrustCertPath: PEM file of the authorities of an https endpoint; empty means the system's.
	ObjectStoreTrustCertPath string `prop:"objectStoreTrustCertPath" is:"fixed"`
	// ObjectStoreAccessKey: access key for S3; empty takes AWS_ACCESS_KEY_ID.
	ObjectStoreAccessKey string `prop:"objectStoreAccessKey" is:"fixed secret"`
	// ObjectStoreSecretKey: secret key for S3; empty takes AWS_SECRET_ACCESS_KEY.
	ObjectStoreSecretKey string `prop:"objectStoreSecretKey" is:"fixed secret"`
	// ObjectStoreTimeoutMillis: time limit of one request to S3.
	ObjectStoreTimeoutMillis int `prop:"objectStoreTimeoutMillis" def:"30000" is:"1.." unit:"ms"`
	// TieredStoreFileReservedTime: hours that a message stays, unless its topic has reserve.time.
	TieredStoreFileReservedTime int `prop:"tieredStoreFileReservedTime" def:"72" is:"live" unit:"h"`
	// TieredStoreDeleteFileEnable: delete expired objects from the tier.
	TieredStoreDeleteFileEnable bool `prop:"tieredStoreDeleteFileEnable" def:"true" is:"live"`
	// TieredStoreDeleteFileInterval: milliseconds between two searches for expired objects.
	TieredStoreDeleteFileInterval int64 `prop:"tieredStoreDeleteFileInterval" def:"3600000" is:"1..31536000000" unit:"ms"`
	// TieredStoreGroupCommit: gather messages for an upload; false uploads every second.
	TieredStoreGroupCommit bool `prop:"tieredStoreGroupCommit" def:"true"`
	// TieredStoreGroupCommitTimeout: milliseconds that messages are gathered for an upload.
	TieredStoreGroupCommitTimeout int `prop:"tieredStoreGroupCommitTimeout" def:"30000" unit:"ms"`
	// TieredStoreGroupCommitCount: waiting messages of a queue that start an upload at once.
	TieredStoreGroupCommitCount int `prop:"tieredStoreGroupCommitCount" def:"4096" unit:"count"`
	// TieredStoreGroupCommitSize: bytes at which an object ends; at most 64 MiB count.
	TieredStoreGroupCommitSize int `prop:"tieredStoreGroupCommitSize" def:"4194304" is:"1.." unit:"bytes"`

	// These have no effect; see support.go.

	TieredMetadataServiceProvider      string  `prop:"tieredMetadataServiceProvider"`
	RecordGetMessageResult             bool    `prop:"recordGetMessageResult"`
	TieredStoreCommitLogMaxSize        int64   `prop:"tieredStoreCommitLogMaxSize" def:"1073741824"`
	TieredStoreConsumeQueueMaxSize     int64   `prop:"tieredStoreConsumeQueueMaxSize" def:"104857600"`
	TieredStoreIndexFileMaxHashSlotNum int     `prop:"tieredStoreIndexFileMaxHashSlotNum" def:"5000000"`
	TieredStoreIndexFileMaxIndexNum    int     `prop:"tieredStoreIndexFileMaxIndexNum" def:"20000000"`
	CommitLogRollingInterval           int     `prop:"commitLogRollingInterval" def:"24"`
	CommitLogRollingMinimumSize        int     `prop:"commitLogRollingMinimumSize" def:"16777216"`
	TieredStoreMaxGroupCommitCount     int     `prop:"tieredStoreMaxGroupCommitCount" def:"10000"`
	ReadAheadCacheEnable               bool    `prop:"readAheadCacheEnable" def:"true"`
	ReadAheadMessageCountThreshold     int     `prop:"readAheadMessageCountThreshold" def:"4096"`
	ReadAheadMessageSizeThreshold      int     `prop:"readAheadMessageSizeThreshold" def:"16777216"`
	ReadAheadCacheExpireDuration       int64   `prop:"readAheadCacheExpireDuration" def:"15000"`
	ReadAheadCacheSizeThresholdRate    float64 `prop:"readAheadCacheSizeThresholdRate" def:"0.3"`
	TieredStoreMaxPendingLimit         int     `prop:"tieredStoreMaxPendingLimit" def:"10000"`
	TieredStoreCrcCheckEnable          bool    `prop:"tieredStoreCrcCheckEnable"`
}

// Tiered returns the settings of tiered storage, nil if it is off.
func (s *Set) Tiered() *TieredConfig { return tieredOf(*s.running.Load()) }

func tieredOf(sn snapshot) *TieredConfig {
	c := pick[TieredConfig](sn)
	if c == nil || pick[BrokerConfig](sn).MessageStorePlugIn != TieredPlugIn || c.level() == 0 {
		return nil
	}
	return c
}

// level is Java's number, or -1.
func (c *TieredConfig) level() int {
	names := []string{"DISABLE", "NOT_IN_DISK", "NOT_IN_MEM", "FORCE", "0", "1", "2", "3"}
	return slices.Index(names, strings.ToUpper(c.TieredStorageLevel)) % 4
}

func checkTiered(sn snapshot, rep *report) {
	const unseen = ", so messages that only it holds would not be seen. Consume them from the Java broker, then " +
		"remove the setting"
	c, plugIn := pick[TieredConfig](sn), pick[BrokerConfig](sn).MessageStorePlugIn
	provider := strings.TrimPrefix(strings.TrimPrefix(c.TieredBackendServiceProvider, tieredPackage+"provider."), "posix.")
	switch {
	case plugIn != "" && plugIn != TieredPlugIn:
		rep.add("messageStorePlugIn", plugIn, "not supported: it is not "+TieredPlugIn+unseen)
	case tieredOf(sn) == nil:
	case c.level() < 0:
		rep.add("tieredStorageLevel", c.TieredStorageLevel, "want DISABLE, NOT_IN_DISK, NOT_IN_MEM or FORCE")
	case provider != "" && provider != "PosixFileSegment" && provider != "MemoryFileSegment":
		rep.add("tieredBackendServiceProvider", c.TieredBackendServiceProvider,
			"not supported: its files cannot be read"+unseen+"; objectStoreEndpoint alone selects S3")
	case c.TieredStoreFilePath == "" && c.ObjectStoreEndpoint == "":
		rep.add("messageStorePlugIn", plugIn, "want a directory in tieredStoreFilePath, or objectStoreEndpoint")
	case (c.ObjectStoreEndpoint == "") != (c.ObjectStoreBucket == ""):
		rep.add("objectStoreBucket", c.ObjectStoreBucket, "want both objectStoreEndpoint and objectStoreBucket, or neither")
	}
}
