package queues

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wait"
	"millrace/tools/client/records"
)

// watchTime is how long a leader keeps a request of a Watcher.
const watchTime = 10 * time.Second

// Watcher waits for the jobs of one queue on all its leaders, without locking any. One call of Receive at a time may use
// it. Its requests outlast a call, so that the next call needs no new connections.
type Watcher struct {
	client  *kgo.Client
	watches map[int32]*watch // by leader
	ended   chan struct{}    // signals that a watch has ended
}

// watch is one request that waits.
type watch struct {
	topicID    [16]byte
	partitions []int32
	cancel     func()
	done       chan struct{}
	// These may be read once done is closed.
	ready, failed bool
}

// NewWatcher returns a Watcher. A request that waits delays the later ones of its connection, so client must not be used
// for anything else. Closing it ends the Watcher's requests.
func NewWatcher(client *kgo.Client) *Watcher {
	return &Watcher{client: client, watches: map[int32]*watch{}, ended: make(chan struct{}, 1)}
}

// await returns a leader that may have jobs, or noLeader after d or at the end of ctx. It reports false after an error.
func (w *Watcher) await(ctx context.Context, queue *Leaders, d time.Duration) (leader int32, ok bool) {
	start := time.Now()
	for left := d; left > 0 && ctx.Err() == nil; left = d - time.Since(start) {
		topic, err := queue.current(ctx, false)
		if err != nil {
			return noLeader, false
		}
		led := partitionsByLeader(topic)
		for leader, x := range w.watches {
			ended := wait.IsClosed(x.done)
			if !ended && x.topicID == topic.ID && slices.Equal(x.partitions, led[leader]) {
				continue
			}
			x.cancel()
			delete(w.watches, leader)
			switch {
			case ended && x.failed:
				return noLeader, false
			case ended && x.ready:
				return leader, true
			}
		}
		for leader, partitions := range led {
			if leader == noLeader {
				return noLeader, false
			}
			if w.watches[leader] == nil {
				w.watches[leader] = w.start(topic, leader, partitions)
			}
		}
		select {
		case <-w.ended:
		case <-time.After(min(left, leadersAge)): // an unreachable leader does not report that it was replaced
		case <-ctx.Done():
		}
	}
	return noLeader, true
}

func (w *Watcher) start(t *records.Topic, leader int32, partitions []int32) *watch {
	ctx, cancel := context.WithCancel(context.Background())
	x := &watch{topicID: t.ID, partitions: partitions, cancel: cancel, done: make(chan struct{})}
	req := fetchRequest(t, newToken(), partitions)
	req.MaxWaitMillis = int32(watchTime.Milliseconds())
	go func() {
		defer wait.Wake(w.ended)
		defer close(x.done)
		resp, err := req.RequestWith(ctx, w.client.Broker(int(leader)))
		if err != nil && ctx.Err() == nil {
			w.client.ForceMetadataRefresh() // the leader may have another address
		}
		if x.failed = err != nil || resp.ErrorCode != 0; x.failed {
			return
		}
		for _, topic := range resp.Topics {
			x.ready = true
			x.failed = slices.ContainsFunc(topic.Partitions, func(p kmsg.ShareFetchResponseTopicPartition) bool { return p.ErrorCode != 0 })
		}
	}()
	return x
}
