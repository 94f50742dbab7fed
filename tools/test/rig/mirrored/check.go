package mirrored

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/test/rig"
)

func anomalyf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", rig.ErrAnomaly, fmt.Sprintf(format, args...))
}

// bounds returns the log start offsets and the high watermarks of a topic.
func bounds(ctx context.Context, bootstrap, topic string) (starts, ends map[int32]int64, err error) {
	err = rig.WithAdmin(bootstrap, func(admin *kadm.Client) error {
		if starts, err = rig.StartOffsets(ctx, admin, topic); err == nil {
			ends, err = rig.EndOffsets(ctx, admin, topic)
		}
		return err
	})
	return starts, ends, err
}

// ReadCommitted returns what a read_committed consumer gets from a topic. It waits for the open transactions.
func ReadCommitted(ctx context.Context, bootstrap, topic string) (records []*kgo.Record, err error) {
	starts, ends, err := bounds(ctx, bootstrap, topic)
	for p := int32(0); int(p) < len(ends) && err == nil; p++ {
		for r := range rig.ReadRecords(ctx, bootstrap, topic, p, starts[p], ends[p], &err, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords()) {
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", topic, err)
	}
	return records, nil
}

// Check compares the topics of a cluster with what the producers were told. saved has the records of the topics in which
// failbacks have saved their cuts. No producer may run. Check returns a summary.
//
// An acknowledged record must be in its topic, once and at its offset, or be saved. Compaction may have replaced it. A record
// of an aborted transaction must not be visible.
func (l *Load) Check(ctx context.Context, bootstrap string, saved []*kgo.Record) (string, error) {
	var visible []*kgo.Record
	for _, topic := range l.Topics() {
		records, err := ReadCommitted(ctx, bootstrap, topic)
		if err != nil {
			return "", err
		}
		visible = append(visible, records...)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	found := map[int]bool{}
	for _, r := range visible {
		i, sent := l.lookup(r)
		switch where := fmt.Sprintf("offset %d of %s-%d", r.Offset, r.Topic, r.Partition); {
		case i < 0 || sent.topic != r.Topic || sent.partition != r.Partition:
			return "", anomalyf("the record at %s was not sent there", where)
		case found[i]:
			return "", anomalyf("record %d is there a second time at %s", i, where)
		case sent.outcome == aborted:
			return "", anomalyf("the aborted record %d is visible at %s", i, where)
		case sent.offset >= 0 && sent.offset != r.Offset:
			return "", anomalyf("record %d was acknowledged at offset %d, but is at %s", i, sent.offset, where)
		}
		found[i] = true
	}
	for _, r := range saved {
		i, sent := l.lookup(r)
		switch {
		case i < 0 || header(r, mirrors.CutPartitionHeader) != fmt.Sprint(sent.partition) ||
			sent.offset >= 0 && header(r, mirrors.CutOffsetHeader) != fmt.Sprint(sent.offset):
			return "", anomalyf("offset %d of %s has a record that was not sent, or wrong headers: %v", r.Offset, r.Topic, r.Headers)
		case sent.outcome == aborted && header(r, mirrors.CutTransactionHeader) != "open":
			return "", anomalyf("the aborted record %d is saved as a committed one at offset %d of %s", i, r.Offset, r.Topic)
		case sent.outcome != aborted:
			found[i] = true
		}
	}
	count, err := l.checkAcknowledged(found)
	return fmt.Sprintf("%d records acknowledged, %d visible, %d saved from cuts", count, len(visible), len(saved)), err
}

// checkAcknowledged returns the number of acknowledged records, or an error if one is missing. l.mu is held.
func (l *Load) checkAcknowledged(found map[int]bool) (count int, err error) {
	replaced := map[string]bool{} // the keys of State that have a later record
	for i, r := range slices.Backward(l.records) {
		if r.outcome == acknowledged {
			count++
		}
		switch {
		case found[i] && r.topic == l.State:
			replaced[r.key] = true
		case found[i] || r.outcome != acknowledged:
		case r.topic == l.State && replaced[r.key], r.topic == l.Events && r.offset < l.deletedBelow[r.partition]:
		default:
			return 0, anomalyf("record %d is lost, which was acknowledged at offset %d of %s-%d", i, r.offset, r.topic, r.partition)
		}
	}
	return count, nil
}

// lookup returns the index of a record that was read and what is known of it, or -1. l.mu is held.
func (l *Load) lookup(r *kgo.Record) (int, record) {
	number, _, _ := bytes.Cut(r.Value, []byte(" "))
	i, err := strconv.Atoi(string(number))
	if err != nil || i < 0 || i >= len(l.records) || l.records[i].key != string(r.Key) {
		return -1, record{}
	}
	return i, l.records[i]
}

func header(r *kgo.Record, key string) (value string) {
	for _, h := range r.Headers {
		if h.Key == key {
			value = string(h.Value)
		}
	}
	return value
}
