package rig

import (
	"context"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kadm"
)

// TieredUsage describes the flag of a suite that calls TierAllTopics.
const TieredUsage = "turn tiered storage on for every topic, with almost no local retention, and require reads from the store"

// TierAllTopics gives the nodes a store in the cluster's directory. From their next start on, they upload the records of every
// topic that is not compacted after about a second, and then delete them locally.
func (c *Cluster) TierAllTopics() error {
	store, err := filepath.Abs(filepath.Join(c.dir, "store"))
	if err != nil {
		return err
	}
	c.Set("remote.storage.url=file://"+store, "log.remote.storage.enable=true", "log.local.retention.ms=1", "log.roll.ms=500",
		"log.retention.check.interval.ms=500")
	return os.MkdirAll(store, 0o755)
}

// TierReads returns how many reads the running nodes have served from the store since their start.
func (c *Cluster) TierReads(ctx context.Context) (int64, error) {
	return c.Metric(ctx, "millrace_tier_reads_total")
}

// LocalStartOffsets returns the first offset of each partition that its leader does not read from the store.
func LocalStartOffsets(ctx context.Context, adm *kadm.Client, topic string) (map[int32]int64, error) {
	return listOffsets(ctx, "local start", adm.ListLocalLogStartOffsets, topic)
}
