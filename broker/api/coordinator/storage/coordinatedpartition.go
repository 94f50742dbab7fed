package storage

import (
	"millrace/broker/meta"
	"millrace/replication/isr"
	"millrace/segment/batch"
)

// coordinatedPartition is an internalPartition whose leadership ends as soon as the image says so, which is before the
// replica learns of it.
//
// A coordinator therefore stores nothing about a topic that was created after the election of its successor. The
// successor's metadata, however far it lags, has that election. So a topic that it finds in the log but not in its
// metadata has been deleted, and it may drop the topic's offsets and share state, and skip its markers.
type coordinatedPartition struct {
	internalPartition
	meta *meta.Store
}

func (p coordinatedPartition) replaced() bool {
	m := p.meta.Image().Topic(p.Topic).Partition(p.Index)
	return m == nil || m.LeaderEpoch > p.epoch
}

func (p coordinatedPartition) CheckLeader() error {
	if p.replaced() {
		return isr.ErrNotLeader
	}
	return p.internalPartition.CheckLeader()
}

func (p coordinatedPartition) Append(b batch.Batch, done func(baseOffset int64, err error)) {
	if p.replaced() {
		go done(-1, isr.ErrNotLeader) // the caller may hold a lock that done takes
		return
	}
	p.internalPartition.Append(b, done)
}
