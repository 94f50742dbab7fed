package leader

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/source"
)

// session is the client's end of a fetch session (KIP-227). Its zero value has no session yet.
type session struct {
	id, epoch int32
	version   int16
	known     map[sessionKey]sessionPartition // what the source remembers
}

type sessionKey struct {
	topic string // as in source.FetchedPartition
	index int32
}

type sessionPartition struct {
	entry    *entry
	offset   int64
	maxBytes int
	asked    int32 // the epoch of the last request that wanted the partition
}

func (s *session) keyOf(e *entry) sessionKey {
	if s.version >= source.FetchByIDSince {
		return sessionKey{string(e.topicID[:]), e.term.replica.Index}
	}
	return sessionKey{e.term.replica.Topic, e.term.replica.Index}
}

// request returns the next fetch of exactly these entries.
func (s *session) request(conn *source.Conn, entries []*entry, maxBytes int, maxWait time.Duration) *kmsg.FetchRequest {
	version := conn.Version(kmsg.Fetch)
	if slices.ContainsFunc(entries, func(e *entry) bool { return e.topicID == [16]byte{} }) {
		version = min(version, source.FetchByIDSince-1)
	}
	// The source reports nothing about a partition that has not changed, so one that has lost its offsets needs a new session.
	forgotten := func(e *entry) bool { return e.seen.end < 0 && s.known[s.keyOf(e)].entry != nil }
	if s.id == 0 || version != s.version || slices.ContainsFunc(entries, forgotten) {
		s.epoch, s.version, s.known = 0, version, map[sessionKey]sessionPartition{}
		// Without a session the source does not rotate the partitions, so the first could starve the others.
		first := rand.N(len(entries))
		entries = slices.Concat(entries[first:], entries[:first])
	}
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.SessionID, req.SessionEpoch = version, s.id, s.epoch
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 1, int32(maxBytes), int32(maxWait.Milliseconds())
	topics := map[string]int{}
	for _, e := range entries {
		key := s.keyOf(e)
		was := s.known[key]
		s.known[key] = sessionPartition{e, e.offset, maxBytes, s.epoch}
		if was.entry == e && was.offset == e.offset && was.maxBytes == maxBytes {
			continue
		}
		i, listed := topics[key.topic]
		if !listed {
			i, topics[key.topic] = len(req.Topics), len(req.Topics)
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: e.term.replica.Topic, TopicID: e.topicID})
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = key.index, e.epoch, e.offset, int32(maxBytes)
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, p)
	}
	if len(s.known) > len(entries) {
		s.forgetOthers(req)
	}
	return req
}

func (s *session) forgetOthers(req *kmsg.FetchRequest) {
	for key, p := range s.known {
		if p.asked != s.epoch {
			req.ForgottenTopics = append(req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{
				Topic: p.entry.term.replica.Topic, TopicID: p.entry.topicID, Partitions: []int32{key.index},
			})
			delete(s.known, key)
		}
	}
}

// errSessionLost means that the next request must begin a new session.
var errSessionLost = errors.New("the source has closed the fetch session")

// answered takes the response to the last request.
func (s *session) answered(f *source.Fetched) error {
	switch f.ErrorCode {
	case 0:
	case kerr.FetchSessionIDNotFound.Code, kerr.InvalidFetchSessionEpoch.Code, kerr.FetchSessionTopicIDError.Code:
		s.id = 0
		return errSessionLost
	default:
		return source.CodeError(f.ErrorCode)
	}
	if s.epoch == 0 && f.ThrottleMs > 0 && len(f.Partitions) == 0 { // a quota has dropped the offsets of the first response
		s.id = 0
		return nil
	}
	s.id, s.epoch = f.SessionID, s.epoch%math.MaxInt32+1
	return nil
}

// find returns the entry of a partition in the response, or nil if it was not asked for.
func (s *session) find(p *source.FetchedPartition) *entry {
	return s.known[sessionKey{string(p.Topic), p.Index}].entry
}
