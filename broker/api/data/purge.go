package data

import (
	"bytes"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension"
	"millrace/broker/feature/queue/purge"
	"millrace/net/server"
)

// purgeTimeout limits the waits of a purge.
const purgeTimeout = 5 * time.Second

// AnswerPurge handles a request with a purge.Query. Unlike DeleteRecords it also drops the waiting messages, and share groups
// count the records as purged instead of lost. After an error the purge may still take effect, but only for the records that
// the partition had before the answer.
func (s *Service) AnswerPurge(c server.Client, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	var q purge.Query
	topic, err := extension.Decode(req, &q)
	if err != nil {
		return extension.Respond(req, nil, ErrorCode(err), "")
	}
	if err := s.checkDeletable(topic); err != nil {
		return extension.Respond(req, nil, ErrorCode(err), "views, mirrors, internal topics and compacted topics cannot be purged")
	}
	if t := s.metadata.Image().Topic(topic); t != nil && t.Config.ReadOnly {
		return extension.Respond(req, nil, kerr.PolicyViolation.Code, "the topic is read-only")
	}
	ctx, cancel := context.WithTimeout(c.Context(), purgeTimeout)
	defer cancel()
	defer context.AfterFunc(s.serving, cancel)()
	start, err := s.purge(ctx, topic, q)
	return extension.Respond(req, purge.Answer{Partition: q.Partition, StartOffset: start}, ErrorCode(err), "")
}

func (s *Service) purge(ctx context.Context, topic string, q purge.Query) (start int64, err error) {
	p, err := s.replicas.LookupSource(topic, q.Partition)
	switch {
	case err != nil:
		return -1, err
	case !bytes.Equal(p.TopicID[:], q.TopicID):
		return -1, kerr.InconsistentTopicID
	case p.Log().Dir().Stalled():
		return -1, kerr.RequestTimedOut
	}
	epoch, committed := p.LeaderEpoch(), p.HighWatermark()
	if start, err = s.beginPurge(ctx, p, epoch); err != nil {
		// Followers with full disks can commit nothing until they have deleted something. The client's retry purges the rest.
		_ = p.Purge(committed, epoch)
		return -1, err
	}
	if err := p.Purge(start, epoch); err != nil {
		return -1, err
	}
	_, err = p.AwaitLowWatermark(ctx, start)
	return start, err
}
