package load

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/load/histogram"
)

// commit commits offsets back to back on each connection. The groups take turns, and have no members. Group i is named
// TOPIC-group-i, and the result counts a commit as a record.
func (o *Options) commit(ctx context.Context, emit func(Result) error) error {
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	conns, err := o.dialCoordinator(ctx)
	if err != nil {
		return err
	}
	groups := make([]string, o.Groups)
	for i := range groups {
		groups[i] = fmt.Sprint(o.Topic, "-group-", i)
	}
	sending, limit, cancel := o.phaseTime(ctx)
	defer cancel()
	context.AfterFunc(limit, disconnect)
	ph, err := o.begin()
	if err != nil {
		return err
	}
	var latency histogram.Histogram
	var next atomic.Int64
	var running sync.WaitGroup
	for _, conn := range conns {
		running.Go(func() {
			req, resp := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewPtrOffsetCommitResponse()
			partitions := []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}
			req.Version, req.Topics = 9, []kmsg.OffsetCommitRequestTopic{{Topic: o.Topic, Partitions: partitions}}
			for n := next.Add(1); n <= o.Records && (!o.Cut || sending.Err() == nil); n = next.Add(1) {
				req.Group, partitions[0].Offset = groups[n%int64(len(groups))], n
				began := time.Now()
				err := conn.Do(req, resp)
				if err == nil {
					err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
				}
				if err != nil {
					ph.Fail(fmt.Errorf("commit for %s: %w", req.Group, err))
					return
				}
				latency.Add(time.Since(began))
				ph.Done.Add(1)
			}
		})
	}
	running.Wait()
	x, err := o.result(ph, "commit", &latency, nil)
	if err != nil {
		return err
	}
	x.CutShort = false // the time limit is intended
	return emit(x)
}
