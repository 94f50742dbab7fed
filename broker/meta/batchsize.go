package meta

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"millrace/broker/base/config"
)

// MaxBatchBytes returns the largest batch that the memory of every broker allows a producer. Any broker may have to copy it.
func (im *Image) MaxBatchBytes() int64 {
	most, _ := im.smallestBroker()
	return most
}

func (im *Image) smallestBroker() (batchBytes int64, id int32) {
	batchBytes, id = math.MaxInt32, im.NodeID
	if own, bounded := im.Config.Ceiling(config.MessageMaxBytes); bounded {
		batchBytes = own
	}
	for _, b := range im.Brokers {
		text, _ := im.BrokerSetting(b.ID, config.MaxBatchSetting)
		if n, err := strconv.ParseInt(text, 10, 64); err == nil && n < batchBytes && b.ID != im.NodeID {
			batchBytes, id = n, b.ID
		}
	}
	return batchBytes, id
}

// CheckBatchSize returns an error if the value of the config key exceeds MaxBatchBytes. The highest value means "as large as
// possible", and passes.
func (im *Image) CheckBatchSize(key, value string) error {
	size, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 32)
	most, broker := im.smallestBroker()
	if size <= most || size == math.MaxInt32 {
		return nil
	}
	dirs := len(im.Config.LogDirs)
	if paths, known := im.BrokerSetting(broker, config.LogDirs); known {
		dirs = strings.Count(paths, ",") + 1
	}
	// A request may take 1/16 of the memory, and the slabs of all log dirs 1/6.
	neededMiB := size*int64(max(16, 6*dirs))>>20 + 2
	return fmt.Errorf("%s=%d cannot be kept: broker %d takes batches of at most %d bytes. That size needs a memory limit of %d MiB, "+
		"and no batch may exceed log.slab.bytes or 500 MiB", key, size, broker, most, neededMiB)
}

// CheckBatchSizes applies CheckBatchSize to the highest limit of this node or of a topic.
func (im *Image) CheckBatchSizes() error {
	key, size := config.MessageMaxBytes, im.Config.Configured(config.MessageMaxBytes)
	for _, t := range im.Topics() {
		if n := int64(t.Config.MaxMessageBytes); (n > size || size == math.MaxInt32) && n < math.MaxInt32 {
			key, size = "topic "+t.Name+": "+config.TopicMaxMessageBytes, n
		}
	}
	return im.CheckBatchSize(key, fmt.Sprint(size))
}
