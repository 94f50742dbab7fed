package queues

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/queue/selector"
	"millrace/net/wire"
	"millrace/tools/client/admin"
	"millrace/tools/client/content"
	"millrace/tools/client/records"
)

// sources makes the records to send from dead letters and from the topics that they name.
type sources struct {
	client      *kgo.Client
	deadLetters string
	named       string           // the topic that the user has named as the origin, if any
	origins     map[Source]error // the results of verifyOrigin; at most maxListed
	writable    map[string]records.Topic
	unwritable  map[string]error // at most maxListed
	unreadable  map[string]error
	filters     map[string]*selector.Selector // by group; nil if it has none; at most maxListed
	deniedGroup string                        // the last one whose configs the caller may not read
	decoder     *content.Decoder              // for the filters; nil until one needs it
	// page has consecutive records of one partition, from pageStart on. Neighbouring dead letters mostly stand for
	// neighbouring records.
	page      []*kgo.Record
	pageStart Origin
}

// obstacle is why one dead letter cannot be sent back, although others may be.
type obstacle struct{ error }

func (o obstacle) Unwrap() error { return o.error }

func obstaclef(format string, args ...any) error { return obstacle{fmt.Errorf(format, args...)} }

// restore returns the record that a dead letter stands for. It prefers the source unless the dead letter is complete,
// because by default a dead letter has lost the record's headers. Kafka and earlier versions do not mark complete ones.
func (s *sources) restore(ctx context.Context, letter *kgo.Record, o Origin) (*kgo.Record, error) {
	if err := s.checkDestination(ctx, o); err != nil {
		return nil, err
	}
	from, hasContent := letter, letter.Key != nil || letter.Value != nil
	if !isComplete(letter) && (!hasContent || !hasOwnHeaders(letter)) {
		original, err := s.read(ctx, o)
		_, denied := errors.AsType[*Denial](err)
		switch {
		case denied && !hasContent:
			return nil, obstacle{err}
		case errors.Is(err, records.ErrUnreadable):
			return nil, obstaclef("it is not a complete copy, and its record cannot be read: %v", err)
		case err != nil && !denied:
			return nil, err
		case original == nil && !hasContent:
			return nil, obstaclef("it has no copy of the record, and offset %d of %s-%d is deleted or expired", o.Offset, o.Topic, o.Partition)
		case original != nil && (!hasContent || bytes.Equal(original.Key, letter.Key) && bytes.Equal(original.Value, letter.Value)):
			from = original
		}
	}
	record := &kgo.Record{Topic: o.Topic, Partition: o.Partition, Key: from.Key, Value: from.Value, Headers: keptHeaders(from)}
	return record, s.checkFilter(ctx, record, o.Group)
}

func (s *sources) checkDestination(ctx context.Context, o Origin) error {
	if strings.HasPrefix(o.Topic, "__") || o.Topic == s.deadLetters {
		return obstaclef("it names topic %s, from which no dead letters come", o.Topic)
	}
	t, err := s.lookUp(ctx, o.Topic)
	if err != nil {
		return err
	}
	if !t.Has(o.Partition) {
		return obstaclef("its topic %s has no partition %d", o.Topic, o.Partition)
	}
	if err, known := s.origins[o.Source]; known || o.Topic == s.named {
		return err
	}
	err = records.Retry(ctx, func() error { return s.verifyOrigin(ctx, o.Source) })
	if len(s.origins) < maxListed && len(o.Group) <= 1<<10 { // a header can have megabytes
		s.origins[o.Source] = err
	}
	return err
}

// verifyOrigin returns an obstacle unless the topic lists the group, and the group has this dead-letter topic. Whoever may write to
// that can choose the headers, and would otherwise write anywhere with the caller's rights. That the group reads the topic is not
// enough, because then the right to read would give the right to write.
func (s *sources) verifyOrigin(ctx context.Context, o Source) error {
	forged := obstaclef("it may be forged, because topic %s lists no group %.250q with this dead-letter topic (to trust it, select that topic)",
		o.Topic, o.Group)
	if o.Group == "" || len(o.Group) > wire.MaxNameBytes {
		return forged
	}
	found, refused, err := readConfigs(ctx, s.client, ofGroup(o.Group, letterTopicConfig), ofTopic(o.Topic, consumedConfig))
	switch {
	case err != nil:
		return err
	case errors.Is(refused[0], kerr.GroupAuthorizationFailed):
		return unknownFilter(o.Group)
	case found[0].text(letterTopicConfig) != s.deadLetters, !slices.Contains(found[1].list(consumedConfig), o.Group):
		return forged
	}
	return nil
}

// checkFlushes fails unless a topic has durability=flush. A dead letter may be deleted as soon as the topic acknowledges
// the record that was sent back, so that record must be on disk by then.
func (s *sources) checkFlushes(ctx context.Context, topic string) error {
	found, refused, err := readConfigs(ctx, s.client, ofTopic(topic, "durability"))
	if err != nil {
		return err
	}
	if errors.Is(refused[0], kerr.TopicAuthorizationFailed) {
		return obstacle{asDenial(refused[0], "describe-configs", "topic", topic)}
	}
	if d := cmp.Or(found[0].text("durability"), "flush"); d != "flush" { // a Kafka broker reports no value
		return obstaclef("its topic %s has durability=%s, so a crash could lose the record (set durability=flush during the redrive)", topic, d)
	}
	return refused[0]
}

// lookUp returns a topic that the caller may write, and that flushes its records.
func (s *sources) lookUp(ctx context.Context, topic string) (records.Topic, error) {
	if t, known := s.writable[topic]; known || s.unwritable[topic] != nil {
		return t, s.unwritable[topic]
	}
	t, err := records.LookUpFor(ctx, s.client, topic, kmsg.ACLOperationWrite)
	if err == nil {
		err = records.Retry(ctx, func() error { return s.checkFlushes(ctx, topic) })
	}
	switch _, isObstacle := errors.AsType[obstacle](err); {
	case err == nil:
		s.writable[topic] = t
		return t, nil
	case isObstacle:
	case admin.IsMissingTopic(err):
		err = obstaclef("its topic %s does not exist", topic)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		err = obstacle{asDenial(err, "write", "topic", topic)}
	default:
		return t, err
	}
	if len(s.unwritable) < maxListed {
		s.unwritable[topic] = err
	}
	return t, err
}

// read returns nil if consumers no longer get the record.
func (s *sources) read(ctx context.Context, o Origin) (*kgo.Record, error) {
	if err := s.unreadable[o.Topic]; err != nil {
		return nil, err
	}
	samePartition := s.pageStart.Topic == o.Topic && s.pageStart.Partition == o.Partition
	if !samePartition || o.Offset < s.pageStart.Offset || len(s.page) == 0 || o.Offset > s.page[len(s.page)-1].Offset {
		page, err := s.readPage(ctx, o)
		if errors.Is(err, kerr.TopicAuthorizationFailed) {
			err = asDenial(err, "read", "topic", o.Topic)
			s.unreadable[o.Topic] = err
		}
		if err != nil {
			return nil, err
		}
		s.page, s.pageStart = page, o
	}
	if i, ok := slices.BinarySearchFunc(s.page, o.Offset, func(r *kgo.Record, offset int64) int { return cmp.Compare(r.Offset, offset) }); ok {
		return s.page[i], nil
	}
	return nil, nil
}

// readPage includes uncommitted records, as share groups do by default.
func (s *sources) readPage(ctx context.Context, o Origin) ([]*kgo.Record, error) {
	reader, err := records.Open(ctx, s.client, records.Query{
		Topic: o.Topic, Partitions: []int32{o.Partition}, From: records.Position{Kind: records.AtOffset, Value: o.Offset}, Uncommitted: true,
	})
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	page, err := reader.Read(ctx, records.Limits{Records: stepRecords, Bytes: stepBytes})
	if page.Stop == records.TimeLimit && len(page.Records) == 0 {
		return nil, fmt.Errorf("read %s-%d: %w", o.Topic, o.Partition, context.DeadlineExceeded)
	}
	return page.Records, err
}
