package delay

import (
	"context"

	"millrace/replication"
)

// Waiting returns the number of messages that wait in a partition which this broker leads. If ctx ends before the index has
// reached the high watermark, it returns an earlier number and false.
func (s *Service) Waiting(ctx context.Context, replica *replication.Partition) (n int64, exact bool) {
	if p := s.partitions.Find(replica); p != nil && p.published.countedEnd.Load() >= replica.HighWatermark() {
		return p.published.waiting.Load(), true
	}
	counted := make(chan int64, 1)
	err := s.serve(ctx, replica, func(ctx context.Context, p *partition) error {
		n = p.published.waiting.Load()
		err := p.do(ctx, false, func(*worker) error {
			counted <- p.store.index.Len()
			return nil
		})
		if err == nil {
			n = <-counted
		}
		return err
	})
	return n, err == nil
}

// LacksSpace reports whether a full disk keeps the leader from releasing or carrying the messages of a partition. It does not block.
func (s *Service) LacksSpace(replica *replication.Partition) bool {
	p := s.partitions.Find(replica)
	return p != nil && p.published.noSpace.Load()
}
