package doctor

import (
	"context"
	"errors"

	"skylark/config"
	"skylark/internal/shared/s3"
	"skylark/internal/shared/storeconf"
)

// tier lists the broker's S3 bucket up to its first object. It only warns, because a broker starts without its tier, and may
// have keys in its environment that this process lacks.
func tier(ctx context.Context, set *config.Set) []Finding {
	c := set.Tiered()
	if c == nil || c.ObjectStoreEndpoint == "" {
		return nil
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	found := errors.New("the bucket has an object")
	bucket, err := s3.Open(storeconf.Tier(c, set.Broker()))
	if err == nil {
		err = bucket.List(ctx, func(string, int64) { stop(found) })
	}
	if err != nil && !errors.Is(err, found) {
		return []Finding{{Warn, "tier", err.Error(),
			"create the bucket, or correct the objectStore settings; a broker deletes no log file until its tier works"}}
	}
	return []Finding{finding("tier", "bucket %s can be listed", c.ObjectStoreBucket)}
}
