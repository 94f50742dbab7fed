package delay

import (
	"bytes"
	"context"
	"errors"

	"millrace/broker/base/cost"
	"millrace/broker/feature/queue/delay/due"
	"millrace/broker/feature/queue/waiting"
	"millrace/net/server"
	"millrace/replication"
	"millrace/segment"
)

const (
	// minHeaderBytes is the least that a header takes of waiting.PreviewBytes, so that empty headers are bounded too.
	minHeaderBytes = 16
	// listedBytes is the most memory for a listed message, with two copies of its JSON.
	listedBytes = 32 * waiting.PreviewBytes
)

// List returns the messages that a query asks for. It waits for the disk.
func (s *Service) List(c server.Client, replica *replication.Partition, q waiting.ListQuery) (a waiting.ListAnswer, err error) {
	if !cost.TicketOf(c.Context()).Expect(min(q.Limit, waiting.MaxListed) * listedBytes) {
		return a, context.Canceled
	}
	err = s.serve(c.Context(), replica, func(ctx context.Context, p *partition) error {
		var sources []int64
		place := map[int64]int{}
		err := p.withView(ctx, c, func(v *due.View) error {
			a, sources = waiting.ListAnswer{Waiting: v.Len()}, nil
			return v.Each(q.DueMs, q.Offset, func(e due.Entry) bool {
				if len(sources) >= min(q.Limit, waiting.MaxListed) {
					return false
				}
				place[e.Source], sources = len(sources), append(sources, e.Source)
				a.Messages = append(a.Messages, waiting.Message{Partition: q.Partition, Offset: e.Original, DueMs: e.DueMs})
				return true
			})
		})
		if err != nil {
			return err
		}
		err = p.describe(ctx, c, sources, func(m *message) { preview(&a.Messages[place[m.source]], m) })
		if errors.Is(err, segment.ErrCorrupt) {
			return nil // such a message is listed without its content
		}
		return err
	})
	return a, err
}

// WaitingBytes returns the uncompressed size of the messages that wait below an offset of a leader's log. It lowers that
// offset to where the index is complete. It waits for the disk.
func (s *Service) WaitingBytes(ctx context.Context, replica *replication.Partition, offset int64) (bytes, below int64, err error) {
	below = offset
	err = s.serve(ctx, replica, func(ctx context.Context, p *partition) error {
		return p.withView(ctx, server.Client{}, func(v *due.View) error {
			bytes, below = 0, min(offset, v.Settled)
			return v.Each(0, 0, func(e due.Entry) bool {
				if e.Source < below {
					bytes += int64(e.Size)
				}
				return true
			})
		})
	})
	return bytes, below, err
}

func preview(out *waiting.Message, m *message) {
	prefix := func(b []byte) []byte { return bytes.Clone(b[:min(len(b), waiting.PreviewBytes)]) }
	out.Cron = string(m.Cron)
	out.Key, out.KeyBytes = prefix(m.content.Key), len(m.content.Key)
	out.Value, out.ValueBytes = prefix(m.content.Value), len(m.content.Value)
	size := 0
	for key, value := range m.content.AllHeaders() {
		if size += max(len(key)+len(value)+1, minHeaderBytes); size > waiting.PreviewBytes {
			break
		}
		out.Headers = append(out.Headers, waiting.Header{Key: string(key), Value: bytes.Clone(value)})
	}
}
