package share

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/data"
	"millrace/broker/api/share/window"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/replication/election"
)

// maxIDBytes bounds the group and member IDs, which a session keeps.
const maxIDBytes, maxMemberIDBytes = 32767, 36

// failure is an error as a response reports it. The zero value means success.
type failure struct {
	code    int16
	message *string
}

func newFailure(err *kerr.Error, message string) failure { return failure{err.Code, &message} }

func failureOf(err *kerr.Error) failure { return failure{code: err.Code} }

// failure returns the failure for an error of a window, a share partition or a replica.
func (s *Service) failure(err error) failure {
	switch err {
	case nil:
		return failure{}
	case window.ErrNotHeld, window.ErrRenewDisabled:
		return newFailure(kerr.InvalidRecordState, err.Error())
	case errStateFull:
		return newFailure(errStateFull, errStateFull.Description)
	case window.ErrNotDelivered:
		return newFailure(kerr.InvalidRequest, err.Error())
	}
	return failureOf(kerr.TypedErrorForCode(data.ErrorCode(err)))
}

// checkRequest checks what ShareFetch and ShareAcknowledge have in common.
func (s *Service) checkRequest(groupID, member *string) failure {
	switch {
	case s.opts.Image().ShareVersion() == 0:
		return failureOf(kerr.UnsupportedVersion)
	case groupID == nil || *groupID == "" || len(*groupID) > maxIDBytes:
		return newFailure(kerr.InvalidRequest, "the group ID is missing or too long")
	case member == nil || *member == "" || len(*member) > maxMemberIDBytes:
		return newFailure(kerr.InvalidRequest, "the member ID is missing or too long")
	}
	return failure{}
}

// authorize checks for Read on the topic of a partition. Every request checks each partition that it uses, so a revoked
// ACL takes effect.
func (s *Service) authorize(c server.Client, id election.PartitionID) error {
	if s.opts.MayConsume == nil {
		return nil
	}
	switch t := s.opts.Image().TopicByID(id.Topic); {
	case t == nil:
		return kerr.UnknownTopicID
	case !s.opts.MayConsume(c, t.Name):
		return kerr.TopicAuthorizationFailed
	}
	return nil
}

func (s *Service) lockDurationMs(groupID string) int32 {
	return int32(s.opts.Image().GroupConfig(groupID).Share.RecordLockDuration.Milliseconds())
}

// ackBatch is an acknowledgement batch of either request.
type ackBatch = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

// parseAcks returns the acknowledgements of one partition as ranges of one type, or false if they are malformed.
func parseAcks(batches []ackBatch, highest window.AckType) (acks []window.Ack, ok bool) {
	previous := int64(-1)
	for _, b := range batches {
		n := int64(len(b.AcknowledgeTypes))
		if b.FirstOffset <= previous || b.LastOffset < b.FirstOffset || n == 0 || n > 1 && n-1 != b.LastOffset-b.FirstOffset {
			return nil, false
		}
		previous = b.LastOffset
		for i, t := range b.AcknowledgeTypes {
			a := window.Ack{First: b.FirstOffset + int64(i), Last: b.LastOffset, Type: window.AckType(t)}
			switch {
			case a.Type < window.Gap || a.Type > highest:
				return nil, false
			case i == 0:
				acks = append(acks, a)
			case t != b.AcknowledgeTypes[i-1]:
				acks[len(acks)-1].Last = a.First - 1
				acks = append(acks, a)
			}
		}
	}
	return acks, true
}

// ackResult is the outcome of the acknowledgements for one partition.
type ackResult struct {
	failure
	session   *session
	partition *partition
	stored    <-chan struct{} // nil unless the acknowledgements wait for a write
	notHeld   []int64         // the offsets that a request without a session has not acknowledged
}

// acknowledge applies the acknowledgements for one partition. They must not be confirmed before await has returned.
func (s *Service) acknowledge(c server.Client, x *session, id election.PartitionID, batches []ackBatch, mayRenew bool) (result ackResult) {
	if err := s.authorize(c, id); err != nil || len(batches) == 0 {
		return ackResult{failure: s.failure(err)}
	}
	acks, ok := parseAcks(batches, x.highestAck(mayRenew))
	if !ok {
		return ackResult{failure: failureOf(kerr.InvalidRequest)}
	}
	p, err := s.find(x, id, false)
	if err == errNotLoaded {
		return noneHeld(acks)
	}
	if err != nil {
		return ackResult{failure: s.failure(err)}
	}
	err = window.ErrNotHeld
	var start int64
	if !p.update(func(w *window.Set) {
		start = w.Start()
		acks, result.notHeld, err = x.apply(w, acks, time.Now())
		if err == nil && !p.charge() {
			err = p.err()
		}
		if err == nil {
			p.keepReason(x.user, x.reason, acks)
			// Even if nothing has changed: the start offset that made the window ignore an offset may not be durable.
			result.partition, result.stored = p, p.stored()
		}
	}) && p.err() != nil {
		err = p.err()
	}
	if err == window.ErrNotHeld && x.sessionless { // the partition is loading
		return noneHeld(acks)
	}
	result.session, result.failure = x, s.failure(x.ackError(err))
	if err == nil {
		p.noteAcknowledged(acks, start)
	}
	return result
}

// await returns when the acknowledgements are durable or have failed.
func (s *Service) await(r *ackResult) {
	if r.stored != nil {
		select {
		case <-r.stored:
		case <-r.partition.life.Done():
			if !wait.IsClosed(r.stored) {
				r.failure = s.failure(r.session.ackError(r.partition.err()))
			}
		}
	}
	if r.code != 0 || len(r.notHeld) > 0 {
		s.counters.failedAcks.Add(1)
	}
}

// leaderHint returns the leader of a partition if one of the failures says that this broker is not the leader (KIP-951).
func (s *Service) leaderHint(h *data.LeaderHints, l *server.Listener, id election.PartitionID, failures ...failure) (leader, epoch int32) {
	if !slices.ContainsFunc(failures, func(f failure) bool { return f.code == kerr.NotLeaderForPartition.Code }) {
		return 0, 0 // the defaults of the fields, which Kafka sends too
	}
	im := s.opts.Image()
	if p := im.TopicByID(id.Topic).Partition(id.Index); p != nil && h.Add(im, p, l) != nil {
		return p.Leader, p.LeaderEpoch
	}
	return -1, -1
}
