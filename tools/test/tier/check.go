package tier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/queues"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/logins"
)

func anomalyf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", rig.ErrAnomaly, fmt.Sprintf(format, args...))
}

// indexOf returns the index of the record with a value, or -1.
func indexOf(value []byte) int {
	number, _, _ := bytes.Cut(value, []byte(" "))
	i, err := strconv.Atoi(string(number))
	if err != nil {
		return -1
	}
	return i
}

// contents has the offsets of the records that a cluster has shown, by their indexes.
type contents map[int]int64

// readAll reads the topics until it has found every acknowledged record. No producer may run.
func (l *load) readAll(ctx context.Context, login logins.Login) (contents, error) {
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	client, err := connect(ctx, login, kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NoResetOffset().AtStart()))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	found := contents{}
	if err := errors.Join(l.addWaiting(ctx, client, delayed, found), l.addWaiting(ctx, client, delayedTiered, found)); err != nil {
		return nil, err
	}
	for missing := l.checkComplete(found); missing != nil; missing = l.checkComplete(found) {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, errors.Join(missing, err)
		}
		for r := range fetches.RecordsAll() {
			if err := l.add(found, partition{r.Topic, r.Partition}, r.Offset, r.Value, false); err != nil {
				return nil, err
			}
		}
	}
	return found, nil
}

// addWaiting adds the messages that are not due during the test.
func (l *load) addWaiting(ctx context.Context, client *kgo.Client, topic string, found contents) error {
	for o := (queues.WaitingQuery{Topic: topic}); ; {
		var page queues.WaitingPage
		err := rig.Retry(ctx, pollInterval, func() (err error) { // a new leader has to load them
			page, err = queues.ListWaiting(ctx, client, o)
			return err
		})
		for _, m := range page.Messages {
			if r, _ := l.lookup(indexOf(m.Value)); r.delay == longDelay {
				err = errors.Join(err, l.add(found, partition{topic, m.Partition}, m.Offset, m.Value, true))
			}
		}
		if err != nil || page.Next == "" {
			return err
		}
		o.Cursor = page.Next
	}
}

func (l *load) lookup(i int) (record, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i < 0 || i >= len(l.records) {
		return record{}, false
	}
	return l.records[i], true
}

// add checks a record that is delivered or waits.
func (l *load) add(found contents, p partition, offset int64, value []byte, waits bool) error {
	i, where := indexOf(value), fmt.Sprintf("offset %d of %s-%d", offset, p.topic, p.index)
	sent, known := l.lookup(i)
	switch _, twice := found[i]; {
	case !known || sent.partition != p:
		return anomalyf("the record at %s was not sent there", where)
	case sent.aborted:
		return anomalyf("the aborted record %d is at %s", i, where)
	case sent.delay == longDelay && !waits:
		return anomalyf("record %d is delivered early, at %s", i, where)
	case twice:
		return anomalyf("record %d is at offset %d, and again at %s", i, found[i], where)
	case sent.offset >= 0 && sent.offset != offset && (sent.delay == 0 || waits): // a released message is a copy with a new offset
		return anomalyf("record %d was acknowledged at offset %d, but is at %s", i, sent.offset, where)
	}
	found[i] = offset
	return nil
}

// checkComplete returns an error if an acknowledged record is missing.
func (l *load) checkComplete(found contents) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	replaced := map[string]bool{} // the keys of the compacted topic that have a later record
	for i, r := range slices.Backward(l.records) {
		_, present := found[i]
		switch {
		case present && r.topic == compacted:
			replaced[r.key] = true
		case present || r.acknowledgedMs == never || r.topic == compacted && replaced[r.key]:
		default:
			return anomalyf("record %d is lost: %+v", i, r)
		}
	}
	return nil
}
