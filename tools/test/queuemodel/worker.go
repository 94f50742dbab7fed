package queuemodel

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

// worker receives with receipts, and in share sessions. It sends the requests of a session itself, because a share consumer
// fetches ahead, which would lock jobs that the model does not know of.
type worker struct {
	sessions  map[int32]*session // by partition
	held      []delivery         // also those whose locks have ended
	lastOwner int
}

type session struct {
	owner     int
	partition int32
	member    string
	broker    *kgo.Broker
	epoch     int32 // of the next request
}

// delivery is a job that was received, with either a receipt or a session.
type delivery struct {
	sighting
	owner   int
	receipt string
	session *session
}

// receive repeats the request for as long as it gets nothing although it must get a job.
func (r *runner) receive(s step) (got []delivery) {
	partitions := r.partitions()
	if s.inSession {
		partitions = []int32{s.partition}
	}
	r.eventually(func() (err error) {
		began := r.start()
		if s.inSession {
			got, err = r.fetchInSession(s)
		} else {
			got, err = r.fetchWithReceipts(s.n)
		}
		if errors.Is(err, kerr.CoordinatorLoadInProgress) { // nothing was locked
			err = nil
		}
		r.trouble(began, err)
		// The client does not report the error of one leader if another has jobs.
		r.lossy = r.lossy || err != nil || r.disturbed && len(partitions) > 1
		if len(got) > s.n && !s.wholeBatches {
			r.fail(fmt.Errorf("%d jobs were delivered instead of at most %d", len(got), s.n))
		}
		slices.SortFunc(got, func(a, b delivery) int {
			return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
		})
		var seen []sighting
		owner := 0
		for _, d := range got {
			seen, owner = append(seen, d.sighting), d.owner
			r.worker.held = append(slices.DeleteFunc(r.worker.held, d.sameLock), d)
			r.tally[map[bool]string{true: "deliveries: in a share session", false: "deliveries: with a receipt"}[s.inSession]]++
			r.tally[fmt.Sprint("deliveries: attempt ", d.attempts)]++
		}
		r.note("  got %v", seen)
		at := r.observe(began, func(m *model, at span) error { return m.received(at, owner, seen) })
		// A member that holds a job which has often failed may get no further one.
		withheld := s.inSession && slices.ContainsFunc(r.worker.held, func(d delivery) bool { return d.session != nil && d.attempts > 2 })
		if j := r.model.owed(at, partitions...); j != nil && len(got) == 0 && !withheld {
			return fmt.Errorf("nothing is delivered, but %v", j)
		}
		return nil
	})
	return got
}

func (d delivery) sameLock(other delivery) bool {
	return d.owner == other.owner && d.partition == other.partition && d.offset == other.offset
}

func (r *runner) sightingOf(record *kgo.Record, attempts int) sighting {
	return sighting{id: r.identify(record), partition: record.Partition, offset: record.Offset, attempts: attempts, stamp: record.Timestamp.UnixMilli()}
}

func (r *runner) fetchWithReceipts(n int) (got []delivery, _ error) {
	if r.disturbed { // the leaders may have changed
		leaders, err := queues.LeadersOf(r.ctx, r.client, r.queue)
		if err != nil {
			return nil, err
		}
		r.leaders = leaders
	}
	jobs, err := queues.TryReceive(r.ctx, r.leaders, queues.ReceiveOptions{Max: n})
	r.worker.lastOwner++
	for _, j := range jobs {
		got = append(got, delivery{sighting: r.sightingOf(j.Record, j.Attempt), owner: r.worker.lastOwner, receipt: j.Receipt})
	}
	return got, err
}

func (r *runner) fetchInSession(s step) (got []delivery, _ error) {
	x := r.worker.sessions[s.partition]
	if x == nil {
		r.worker.lastOwner++
		x = &session{owner: r.worker.lastOwner, partition: s.partition, member: meta.NewID().String(), broker: r.leader(s.partition)}
		r.worker.sessions[s.partition] = x
	}
	req := &kmsg.ShareFetchRequest{
		GroupID: &r.queue, MemberID: &x.member, ShareSessionEpoch: x.epoch, MaxWaitMillis: 20, MinBytes: 1, MaxBytes: 1 << 20,
		MaxRecords: int32(s.n), BatchSize: int32(s.n), ShareAcquireMode: map[bool]int8{true: 0, false: 1}[s.wholeBatches],
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: r.layout.topicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: s.partition}}}},
	}
	x.epoch++
	resp, err := req.RequestWith(r.ctx, x.broker)
	if err == nil {
		err = admin.ResponseError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil, r.abandonAfter(x, err)
	}
	p := resp.Topics[0].Partitions[0]
	attempts := map[int64]int{}
	for _, a := range p.AcquiredRecords {
		for offset := a.FirstOffset; offset <= a.LastOffset; offset++ {
			attempts[offset] = int(a.DeliveryCount)
		}
	}
	var found records.Selection
	if err := found.Add(r.ctx, r.queue, s.partition, p.Records, slices.Sorted(maps.Keys(attempts))); err != nil {
		r.fail(err)
	}
	for _, record := range found.Records {
		got = append(got, delivery{sighting: r.sightingOf(record, attempts[record.Offset]), owner: x.owner, session: x})
		delete(attempts, record.Offset)
	}
	for offset := range attempts { // as a consumer does for offsets without a record
		if err := r.acknowledgeInSession(x, offset, 0); !errors.Is(err, queues.ErrLockEnded) {
			r.trouble(now(), err)
		}
	}
	return got, r.abandonAfter(x, admin.ResponseError(p.ErrorCode, p.ErrorMessage))
}

// abandonAfter closes a session after an error that may have ended it, and returns the error. The caller notes the trouble.
func (r *runner) abandonAfter(x *session, err error) error {
	if err != nil && !errors.Is(err, kerr.CoordinatorLoadInProgress) {
		_ = r.closeSession(x) // otherwise its locks expire
	}
	return err
}

func (r *runner) closeSession(x *session) error {
	maps.DeleteFunc(r.worker.sessions, func(_ int32, other *session) bool { return other == x })
	r.worker.held = slices.DeleteFunc(r.worker.held, func(d delivery) bool { return d.session == x })
	req := &kmsg.ShareAcknowledgeRequest{GroupID: &r.queue, MemberID: &x.member, ShareSessionEpoch: -1}
	resp, err := req.RequestWith(r.ctx, x.broker)
	if err != nil {
		return err
	}
	return admin.ResponseError(resp.ErrorCode, resp.ErrorMessage)
}

func (r *runner) disconnect(n int) {
	for _, partition := range pick(slices.Sorted(maps.Keys(r.worker.sessions)), n) {
		x, began := r.worker.sessions[partition], now()
		err := r.closeSession(x)
		r.trouble(began, err)
		res := map[bool]result{true: done, false: unknown}[err == nil]
		r.observe(began, func(m *model, at span) error { m.disconnected(at, x.owner, res); return nil })
		r.tally["operations: disconnect"]++
	}
}

func (r *runner) acknowledge(all []delivery, v verdict) {
	for _, d := range all {
		if v == 0 || !slices.ContainsFunc(r.worker.held, d.sameLock) { // its session has been closed
			continue
		}
		began := r.start()
		var err error
		switch {
		case d.session != nil:
			err = r.acknowledgeInSession(d.session, d.offset, v)
		case v == accept:
			err = queues.Accept(r.ctx, r.leaders, d.receipt)[0].Err
		case v == release:
			err = queues.Release(r.ctx, r.leaders, "", d.receipt)[0].Err
		case v == reject:
			err = queues.Reject(r.ctx, r.leaders, "", d.receipt)[0].Err
		default:
			err = queues.Extend(r.ctx, r.leaders, 0, d.receipt)[0].Err
		}
		res := unknown
		switch {
		case err == nil:
			res = done
		case errors.Is(err, queues.ErrLockEnded):
			res, err = refused, nil
		}
		r.trouble(began, err)
		r.note("  %v %v: %v", v, d.sighting, res)
		r.tally[fmt.Sprintf("operations: %v, %v", v, res)]++
		r.observe(began, func(m *model, at span) error {
			if res == refused && m.disturbed && d.session == nil { // the client may have repeated a request that had worked
				return m.acknowledged(at, d.sighting, d.owner, false, v, unknown)
			}
			return m.acknowledged(at, d.sighting, d.owner, d.session != nil, v, res)
		})
		if v != extend || res == refused {
			r.worker.held = slices.DeleteFunc(r.worker.held, d.sameLock)
		}
	}
}

func (r *runner) acknowledgeInSession(x *session, offset int64, v verdict) error {
	batches := []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{int8(v)}}}
	req := &kmsg.ShareAcknowledgeRequest{
		GroupID: &r.queue, MemberID: &x.member, ShareSessionEpoch: x.epoch, IsRenewAck: v == extend,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{
			TopicID: r.layout.topicID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{Partition: x.partition, AcknowledgementBatches: batches}},
		}},
	}
	x.epoch++
	resp, err := req.RequestWith(r.ctx, x.broker)
	if err == nil {
		err = admin.ResponseError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err == nil {
		p := resp.Topics[0].Partitions[0]
		if p.ErrorCode == kerr.InvalidRecordState.Code {
			return queues.ErrLockEnded
		}
		err = admin.ResponseError(p.ErrorCode, p.ErrorMessage)
	}
	return r.abandonAfter(x, err)
}
