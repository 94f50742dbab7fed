package diskfull

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/segment/batch"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

// produceTimeout bounds one produce request, the wait for its answer included.
const produceTimeout = 10 * time.Second

// filler produces to one topic, one non-idempotent batch per request, so that each response applies to exactly the
// records of its request.
type filler struct {
	addr, topic string
	partitions  int32
	h           *history.History
	conn        net.Conn
}

// newFiller creates the topic.
func newFiller(ctx context.Context, addr, topic string, partitions int32, config map[string]*string) (*filler, error) {
	if err := rig.CreateTopic(ctx, addr, topic, int(partitions), config); err != nil {
		return nil, err
	}
	return &filler{addr: addr, topic: topic, partitions: partitions, h: history.New()}, nil
}

// send produces one batch with values of the given size and records the outcome in the history. refused is the broker's
// error code, if any; err means that the outcome is unknown.
func (f *filler) send(partition int32, records, size int) (refused *kerr.Error, err error) {
	b := batch.NewBuilder()
	stamps := make([]history.Stamp, records)
	for i := range stamps {
		stamps[i] = f.h.Invoke(0, partition)
		b.Add(time.Now().UnixMilli(), nil, stamps[i].Encode(size))
	}
	bytes, err := b.Build(nil)
	if err != nil {
		return nil, err
	}
	answer, err := f.produce(partition, bytes)
	if err != nil {
		f.close()
		return nil, fmt.Errorf("produce to %s-%d: %w", f.topic, partition, err)
	}
	if answer.ErrorCode != 0 {
		for _, s := range stamps {
			f.h.Refuse(s)
		}
		return kerr.TypedErrorForCode(answer.ErrorCode), nil
	}
	for i, s := range stamps {
		f.h.Acknowledge(s, answer.BaseOffset+int64(i))
	}
	return nil, nil
}

// produce sends one request and returns its response.
func (f *filler) produce(partition int32, records []byte) (*kmsg.ProduceResponseTopicPartition, error) {
	if f.conn == nil {
		c, err := net.DialTimeout("tcp", f.addr, time.Second)
		if err != nil {
			return nil, err
		}
		f.conn = c
	}
	if err := f.conn.SetDeadline(time.Now().Add(produceTimeout)); err != nil {
		return nil, err
	}
	req, resp := kmsg.NewPtrProduceRequest(), kmsg.NewPtrProduceResponse()
	req.Version, resp.Version = 8, 8
	req.Acks, req.TimeoutMillis = -1, int32(produceTimeout/time.Millisecond)
	t, p := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = partition, records
	t.Topic, t.Partitions = f.topic, []kmsg.ProduceRequestTopicPartition{p}
	req.Topics = []kmsg.ProduceRequestTopic{t}
	if err := rig.RoundTrip(f.conn, req, resp); err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, fmt.Errorf("response has %d topics, want one topic with one partition", len(resp.Topics))
	}
	return &resp.Topics[0].Partitions[0], nil
}

func (f *filler) close() {
	if f.conn != nil {
		f.conn.Close()
		f.conn = nil
	}
}

// fill produces until every partition rejects even one small record. Each rejection must be retriable. It returns the
// number of value bytes acknowledged.
func (f *filler) fill(ctx context.Context) (bytes int64, err error) {
	batches := []struct{ records, size int }{{64, 4096}, {16, 4096}, {1, 4096}, {1, history.MinValueBytes}}
	for i := 0; i < len(batches); {
		accepted := 0
		for p := range f.partitions {
			refused, err := f.send(p, batches[i].records, batches[i].size)
			switch {
			case err != nil || ctx.Err() != nil:
				return bytes, errors.Join(err, ctx.Err())
			case refused == nil:
				accepted += batches[i].records * batches[i].size
			case !refused.Retriable:
				return bytes, fmt.Errorf("produce on a full disk failed with non-retriable error %s", refused.Message)
			}
		}
		bytes += int64(accepted)
		if accepted == 0 {
			i++
		} else if i > 0 {
			i-- // deleted files may have given back their space, which small records would take hours to fill
		}
	}
	return bytes, nil
}

// awaitWritable produces single records until one is acknowledged in each partition; refusals must be retriable.
func (f *filler) awaitWritable(ctx context.Context) error {
	for p := range f.partitions {
		for {
			refused, err := f.send(p, 1, 512)
			if err == nil && refused == nil {
				break
			}
			if refused != nil {
				err = refused
				if !refused.Retriable {
					return fmt.Errorf("produce to %s-%d: %w", f.topic, p, err)
				}
			}
			if rig.Sleep(ctx, 20*time.Millisecond) != nil {
				return fmt.Errorf("%s-%d is not writable: %w", f.topic, p, err)
			}
		}
	}
	return nil
}

// check reads the whole topic and checks it against the history. The log start offsets must be 0.
func (f *filler) check(ctx context.Context, found *rig.Findings) error {
	return rig.WithAdmin(f.addr, func(adm *kadm.Client) error {
		ends, err := rig.EndOffsets(ctx, adm, f.topic)
		if err != nil {
			return err
		}
		return found.CheckTopic(ctx, f.addr, f.topic, f.h, ends)
	})
}
