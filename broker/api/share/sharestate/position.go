package sharestate

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/coordinator"
	"millrace/broker/meta"
)

// Position is how far a share group has consumed a partition.
type Position struct {
	StartOffset int64 // NoOffset if the group has not begun, or the partition does not exist
	LeaderEpoch int32
	Lag         int64 // the unfinished records that are not hidden; offsets if the leader has not counted them; -1 if unknown
	Err         *kerr.Error

	finished int64 // the number of finished offsets from StartOffset on
}

// Positions calls done with the position of each key. With withLag it also asks the partitions' leaders, once.
func (c *Client) Positions(keys []Key, withLag bool, done func([]Position)) {
	positions := make([]Position, len(keys))
	var wg sync.WaitGroup
	wg.Add(len(keys))
	for i, k := range keys {
		c.Summary(k, func(s State, err *kerr.Error) {
			defer wg.Done()
			switch err {
			case nil:
				positions[i] = Position{StartOffset: s.StartOffset, LeaderEpoch: s.LeaderEpoch, Lag: -1, finished: int64(s.DeliveryCompleteCount)}
			case kerr.UnknownTopicOrPartition, kerr.InvalidRequest:
				positions[i] = Position{StartOffset: NoOffset, Lag: -1}
			default:
				positions[i] = Position{StartOffset: NoOffset, Lag: -1, Err: err}
			}
		})
	}
	go func() {
		wg.Wait()
		if withLag {
			c.addLag(keys, positions)
			c.applyCountedLag(keys, positions)
		}
		done(positions)
	}()
}

// addLag sets the lag or the error of each position that has a start offset. It blocks.
func (c *Client) addLag(keys []Key, positions []Position) {
	waiting := map[meta.TopicPartition][]*Position{}
	requests := coordinator.OffsetQueries{}
	for i, k := range keys {
		if positions[i].StartOffset == NoOffset {
			continue
		}
		positions[i].Err = kerr.LeaderNotAvailable // until a leader answers
		topic, _ := c.opts.Topics.TopicName(k.TopicID)
		tp := meta.TopicPartition{Topic: topic, Partition: k.Partition}
		waiting[tp] = append(waiting[tp], &positions[i])
		if leader, ok := c.opts.Topics.Leader(topic, k.Partition, c.opts.Listener); ok && len(waiting[tp]) == 1 {
			requests.Add(tp, leader.ID, -1, coordinator.LatestTimestamp)
		}
	}
	for tp, answer := range requests.Ask(context.Background(), c.opts.Caller.Call) {
		for _, p := range waiting[tp] {
			if p.Err = kerr.TypedErrorForCode(answer.ErrorCode); p.Err == nil {
				p.Lag = max(answer.Offset-p.StartOffset-p.finished, 0)
			}
		}
	}
}

// applyCountedLag replaces each positive lag by the leader's count, if it has one. It blocks.
func (c *Client) applyCountedLag(keys []Key, positions []Position) {
	var behind []Key
	index := map[Key]int{} // in behind; a request may repeat a key
	for i, k := range keys {
		if _, listed := index[k]; !listed && positions[i].Lag > 0 {
			index[k], behind = len(behind), append(behind, k)
		}
	}
	if len(behind) == 0 || c.opts.CountLag == nil {
		return
	}
	lags := c.opts.CountLag(behind)
	for i, k := range keys {
		if j, listed := index[k]; listed && lags[j] >= 0 {
			positions[i].Lag = min(positions[i].Lag, lags[j])
		}
	}
}
