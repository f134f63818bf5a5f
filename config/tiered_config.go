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
	// TieredStorageLevel: Turns tiered storage off when set to DISABLE. At every other level, tiered storage serves the
	// messages that the local log no longer has.
	TieredStorageLevel string `prop:"tieredStorageLevel" def:"NOT_IN_DISK"`
	// TieredBackendServiceProvider: Names the class with which RocketMQ wrote its tiered files. Skylark can read only the
	// files of PosixFileSegment.
	TieredBackendServiceProvider string `prop:"tieredBackendServiceProvider" is:"fixed"`
	// TieredStoreFilePath: Names the directory for tiered storage. If objectStoreEndpoint is set, the directory is only
	// searched for files that RocketMQ wrote.
	TieredStoreFilePath string `prop:"tieredStoreFilePath" old:"tieredStoreFilepath" is:"fixed"`
	// ObjectStoreEndpoint: Sets the URL of the S3 server. A URL without a scheme uses HTTPS.
	ObjectStoreEndpoint string `prop:"objectStoreEndpoint" is:"fixed"`
	// ObjectStoreBucket: Names the S3 bucket for tiered storage. The bucket must already exist.
	ObjectStoreBucket string `prop:"objectStoreBucket" is:"fixed"`
	// ObjectStoreRegion: Names the region of the S3 bucket. If it is empty, the broker asks the S3 server.
	ObjectStoreRegion string `prop:"objectStoreRegion" is:"fixed"`
	// ObjectStoreAddressing: Chooses whether the S3 bucket is named in the URL's path or in its host name. With auto, the
	// choice depends on the endpoint.
	ObjectStoreAddressing string `prop:"objectStoreAddressing" def:"auto" one:"auto|path|virtual-host" is:"fixed"`
	// ObjectStoreTrustCertPath: Names the PEM file with the CA certificates that verify the S3 server. If it is empty, the
	// system's certificates are used.
	ObjectStoreTrustCertPath string `prop:"objectStoreTrustCertPath" is:"fixed"`
	// ObjectStoreAccessKey: Sets the access key for S3. If it is empty, AWS_ACCESS_KEY_ID is used.
	ObjectStoreAccessKey string `prop:"objectStoreAccessKey" is:"fixed secret"`
	// ObjectStoreSecretKey: Sets the secret key for S3. If it is empty, AWS_SECRET_ACCESS_KEY is used.
	ObjectStoreSecretKey string `prop:"objectStoreSecretKey" is:"fixed secret"`
	// ObjectStoreTimeoutMillis: Sets the timeout for one request to S3.
	ObjectStoreTimeoutMillis int `prop:"objectStoreTimeoutMillis" def:"30000" is:"1.." unit:"ms"`
	// TieredStoreFileReservedTime: Sets how many hours a message stays in tiered storage, unless its topic has a
	// reserve.time.
	TieredStoreFileReservedTime int `prop:"tieredStoreFileReservedTime" def:"72" is:"live" unit:"h"`
	// TieredStoreDeleteFileEnable: If true, the broker deletes expired objects from tiered storage.
	TieredStoreDeleteFileEnable bool `prop:"tieredStoreDeleteFileEnable" def:"true" is:"live"`
	// TieredStoreDeleteFileInterval: Sets the interval between checks for expired objects in tiered storage.
	TieredStoreDeleteFileInterval int64 `prop:"tieredStoreDeleteFileInterval" def:"3600000" is:"1..31536000000" unit:"ms"`
	// TieredStoreGroupCommit: If true, messages are collected into larger uploads to tiered storage. Otherwise they are
	// uploaded every second.
	TieredStoreGroupCommit bool `prop:"tieredStoreGroupCommit" def:"true"`
	// TieredStoreGroupCommitTimeout: Sets how long messages are collected for one upload to tiered storage.
	TieredStoreGroupCommitTimeout int `prop:"tieredStoreGroupCommitTimeout" def:"30000" unit:"ms"`
	// TieredStoreGroupCommitCount: Sets how many waiting messages in a queue start an upload to tiered storage at once.
	TieredStoreGroupCommitCount int `prop:"tieredStoreGroupCommitCount" def:"4096" unit:"count"`
	// TieredStoreGroupCommitSize: Sets the size at which an object in tiered storage is full. Values above 64 MiB are
	// treated as 64 MiB.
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
