package leader

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/wait"
)

// verification is what the source has said about one partition.
type verification struct {
	entry *entry
	view  view
	// The answers, with their errors. epoch and epochEnd are those of OffsetForLeaderEpoch.
	start, epochEnd    int64
	epoch              int32
	startErr, epochErr error
}

type verifications map[meta.TopicPartition]*verification

var (
	errUnanswered = errors.New("the source has left the partition out of its response")
	errOtherTopic = errors.New("the partition's leader on the source has another topic of that name, or none")
)

// verify checks the partitions that are not verified against the source's log. Every request names the source's leader epoch,
// so the result holds for each fetch that the source accepts in that epoch.
func (l *lane) verify(entries []*entry) error {
	all := verifications{}
	for _, e := range entries {
		if e.verified {
			continue
		}
		v, err := e.term.view()
		if err != nil {
			l.fail(e, err)
			continue
		}
		key := meta.TopicPartition{Topic: e.term.replica.Topic, Partition: e.term.replica.Index}
		all[key] = &verification{entry: e, view: v, startErr: errUnanswered, epochErr: errUnanswered}
	}
	if len(all) == 0 {
		return nil
	}
	// The start comes last. It is then at least that from which the source has derived the end of an old epoch.
	if err := l.askEpochs(all); err != nil {
		return err
	}
	if err := l.askStarts(all); err != nil {
		return err
	}
	if err := l.confirmTopics(all); err != nil {
		return err
	}
	var changes stateChanges
	for _, x := range all {
		if x.startErr != nil || x.epochErr != nil {
			wait.Wake(l.mirror.reroute)
		}
		x.entry.verified, x.entry.seen.end = true, -1
		x.entry.compareAt = x.view.offsetsToCompare(x.start)
		next, err := x.conclude()
		l.collect(&changes, x.entry, next, err)
	}
	for _, e := range l.store(changes) {
		before := all[meta.TopicPartition{Topic: e.term.replica.Topic, Partition: e.term.replica.Index}].view.state
		e.outOfRange = false
		e.term.noteSkipped(before)
	}
	return nil
}

// conclude returns the state that must be stored before the next fetch, or nil.
func (x *verification) conclude() (*link.Partition, error) {
	v := x.view
	if x.startErr != nil {
		return nil, describeSource(x.startErr)
	}
	next, err := v.checkStart(x.start)
	if err == nil {
		err = x.entry.term.checkCut(v)
	}
	switch {
	case err != nil:
	case next.First != v.state.First:
		return &next, nil
	case v.lastEpoch() < 0 || x.entry.epoch < 0:
	case x.epochErr != nil:
		err = describeSource(x.epochErr)
	default:
		err = v.checkEpoch(x.epoch, x.epochEnd)
	}
	switch {
	case err != nil:
		return &v.state, err
	case next.MaySkip != v.state.MaySkip:
		return &next, nil
	}
	return nil, nil
}

var skipLogRate = fair.LogRate{Interval: time.Minute, Keys: 32, LinesPerKey: 10}

func (t *term) noteSkipped(before link.Partition) {
	now := t.state(t.mirror.service.opts.Image())
	n := now.Skipped - before.Skipped
	if n <= 0 {
		return
	}
	t.mirror.skipped.Add(n)
	if _, ok := t.mirror.service.skipLog.Admit(skipLogRate, t.mirror.link.Load().Name); ok {
		t.mirror.logger.Warn("skipped records that the source had deleted", "partition", t.replica.String(), "from", now.First-n, "to", now.First-1)
	}
}

// confirmTopics checks that the source's topics still have the expected IDs, and fails the verifications of those that do not.
// ListOffsets and OffsetForLeaderEpoch identify a topic only by name, so their answers may describe one that was deleted and
// created again. The leader epoch does not reveal that, because the new topic's epochs start at 0 too.
func (l *lane) confirmTopics(all verifications) error {
	names := map[string]bool{}
	for key, x := range all {
		if x.needsConfirmation() {
			names[key.Topic] = true
		}
	}
	if len(names) == 0 {
		return nil
	}
	ids, err := l.conn.TopicIDs(l.ctx, slices.Collect(maps.Keys(names)))
	if err != nil {
		return err
	}
	for key, x := range all {
		// During an upgrade of the source, this broker may be too old to report topic IDs.
		if id, found := ids[key.Topic]; x.needsConfirmation() && (!found || !id.IsZero() && id != x.entry.topicID) {
			x.startErr = errOtherTopic
		}
	}
	return nil
}

func (x *verification) needsConfirmation() bool {
	return x.startErr == nil && x.entry.topicID != [16]byte{}
}

func (l *lane) askStarts(all verifications) error {
	req, topics := source.NewListOffsets(source.LogStart), map[string][]kmsg.ListOffsetsRequestTopicPartition{}
	for key, x := range all {
		topics[key.Topic] = append(topics[key.Topic], source.LogStart.Of(key.Partition, x.entry.epoch))
	}
	for name, partitions := range topics {
		req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: name, Partitions: partitions})
	}
	resp, err := l.conn.Do(l.ctx, req)
	if err != nil {
		return err
	}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if x := all[meta.TopicPartition{Topic: t.Topic, Partition: p.Partition}]; x != nil {
				x.start, x.startErr = p.Offset, source.CodeError(p.ErrorCode)
			}
		}
	}
	return nil
}

func (l *lane) askEpochs(all verifications) error {
	topics := map[string][]kmsg.OffsetForLeaderEpochRequestTopicPartition{}
	for key, x := range all {
		if epoch := x.view.lastEpoch(); epoch < 0 || x.entry.epoch < 0 {
			x.epochErr = nil
		} else {
			topics[key.Topic] = append(topics[key.Topic],
				kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: key.Partition, CurrentLeaderEpoch: x.entry.epoch, LeaderEpoch: epoch})
		}
	}
	if len(topics) == 0 {
		return nil
	}
	req := &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1}
	for name, partitions := range topics {
		req.Topics = append(req.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: name, Partitions: partitions})
	}
	resp, err := l.conn.Do(l.ctx, req)
	if err != nil {
		return err
	}
	for _, t := range resp.(*kmsg.OffsetForLeaderEpochResponse).Topics {
		for _, p := range t.Partitions {
			if x := all[meta.TopicPartition{Topic: t.Topic, Partition: p.Partition}]; x != nil {
				x.epoch, x.epochEnd, x.epochErr = p.LeaderEpoch, p.EndOffset, source.CodeError(p.ErrorCode)
			}
		}
	}
	return nil
}
