package storeconf

import (
	"net/url"
	"path"
	"time"

	"skylark/config"
	"skylark/internal/objstore"
)

// Tier locates a replica group's objects. Without an Endpoint, its Prefix lies in tieredStoreFilePath.
func Tier(c *config.TieredConfig, b *config.BrokerConfig) objstore.Remote {
	return objstore.Remote{Endpoint: c.ObjectStoreEndpoint, Region: c.ObjectStoreRegion, Bucket: c.ObjectStoreBucket,
		Prefix:    path.Join("skylark", url.PathEscape(b.BrokerClusterName), url.PathEscape(b.BrokerName)),
		AccessKey: c.ObjectStoreAccessKey, SecretKey: c.ObjectStoreSecretKey, Addressing: c.ObjectStoreAddressing,
		TrustCertPath: c.ObjectStoreTrustCertPath, Timeout: time.Duration(c.ObjectStoreTimeoutMillis) * time.Millisecond}
}
