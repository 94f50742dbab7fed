package report

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/data"
	"millrace/broker/api/share"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/base/extension"
	"millrace/broker/base/extension/counts"
	"millrace/broker/base/metrics/status"
	"millrace/broker/feature/queue/backlog"
	"millrace/broker/feature/queue/delay"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/broker/security/auth"
	"millrace/broker/security/quota"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/replication"
)

const (
	// These are the bytes that one query may read. Brokers ask again every few seconds.
	clientBudget, nodeBudget = 32 << 20, 8 << 20
	// waitTime bounds each of the waits for share coordinators and for the indexes of delayed messages.
	waitTime = time.Second
	// maxThrottle bounds the wait after one query, as after a look-up.
	maxThrottle = time.Minute
	// maxPending bounds the questions to share coordinators that one query has in flight.
	maxPending = 32
	// maxRanges is the number of unfinished ranges of share groups at which a query counts them before it asks for more.
	maxRanges = 50_000
)

// Options configures a Service.
type Options struct {
	Image      func() *meta.Image
	Replica    func(topic string, index int32) (*replication.Partition, error)
	NowMs      func() int64 // the cluster's time
	Counter    *backlog.Counter
	Shares     *share.Service
	Delay      *delay.Service
	Quotas     *quota.Limiter
	Authorizer *auth.Authorizer // may be nil
	// TieredTimeMs is tier.Service.TimeBoundMs.
	TieredTimeMs func(p *replication.Partition, offset int64) int64
}

// Service answers the queries for the partitions that this broker leads. It is safe for concurrent use.
type Service struct {
	opts    Options
	queries *fair.Semaphore
	queues  queueMeasurement
	history status.QueueHistories
}

// The bounds of Service.queries.
const maxQueries, maxQueriesPerUser = 12, 4

// New returns a Service.
func New(o Options) *Service {
	return &Service{
		opts: o, queries: fair.NewSemaphore(maxQueries, maxQueriesPerUser),
		queues: queueMeasurement{followed: replica.NewTopicSet((*meta.Topic).IsQueue)},
	}
}

// Answer serves counts.Call.
func (s *Service) Answer(r *extension.Request, q counts.Query) ([]counts.Count, error) {
	if len(q.Questions) > counts.MaxQuestions {
		return nil, extension.Refusal{Code: kerr.InvalidRequest.Code, Message: "the query has too many questions"}
	}
	if err := s.awaitTurn(r); err != nil {
		return nil, err
	}
	counted, scannedBytes := s.count(r.Client, q)
	if r.User() != fair.Node {
		r.Throttle = min(s.opts.Quotas.ChargeSearch(r.Client, scannedBytes), maxThrottle)
	}
	return counted, nil
}

func (s *Service) awaitTurn(r *extension.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), 5*waitTime)
	defer cancel()
	if r.AwaitTurn(ctx, s.queries) != nil {
		return extension.ErrBusy
	}
	return nil
}

// admit checks that the client may describe the group of the queue that r names, and then waits for its turn.
func (s *Service) admit(r *extension.Request) error {
	if !s.opts.Authorizer.Permits(r.Client, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, r.Name) {
		return kerr.GroupAuthorizationFailed
	}
	return s.awaitTurn(r)
}

// subject holds the state of one question while it is counted.
type subject struct {
	counts.Question
	out          *counts.Count
	named, topic *meta.Topic // topic stores the records, and named is the same or a view
	replica      *replication.Partition
	progress     share.Progress
	delayUnknown bool
}

func (s *Service) count(c server.Client, q counts.Query) (counted []counts.Count, scannedBytes int64) {
	im := s.opts.Image()
	counted = make([]counts.Count, len(q.Questions))
	var subjects []*subject
	for i, question := range q.Questions {
		x := &subject{Question: question, out: &counted[i]}
		hasRecords, err := s.open(c, im, x)
		x.out.ErrorCode = data.ErrorCode(err)
		if err == nil && hasRecords {
			subjects = append(subjects, x)
		}
	}
	rand.Shuffle(len(subjects), func(i, j int) { subjects[i], subjects[j] = subjects[j], subjects[i] }) // the budget may run out before the last ones
	if !q.LagOnly {
		s.countDelayed(c.Context(), subjects) // first, so that a message which is released meanwhile is not missed
	}
	budget := int64(clientBudget)
	if c.User() == fair.Node {
		budget = nodeBudget
	}
	// Each partition first gets an equal part of the budget, so that large backlogs leave enough for small ones.
	parts := []int64{budget / int64(max(len(subjects), 1)), budget}
	n := s.addProgress(c.Context(), im, subjects)
	session := s.opts.Counter.NewSession(c.Context(), c, 0)
	defer session.Close()
	for ; n > 0; n = s.addProgress(c.Context(), im, subjects) {
		some := slices.DeleteFunc(subjects[:n], func(x *subject) bool { return x.out.ErrorCode != 0 })
		for _, part := range parts {
			some = slices.DeleteFunc(some, func(x *subject) (exact bool) {
				session.Budget = min(part, budget-session.ScannedBytes)
				return s.countRecords(session, im, x)
			})
		}
		clear(some) // frees their progress
		subjects = subjects[n:]
	}
	return counted, session.ScannedBytes
}

// open completes x and sets the parts of its answer that need no reading. It reports whether there is more to count.
func (s *Service) open(c server.Client, im *meta.Image, x *subject) (hasRecords bool, err error) {
	may := func(op kmsg.ACLOperation, of kmsg.ACLResourceType, name string) bool {
		return c.User() == fair.Node || s.opts.Authorizer.Permits(c, op, of, name)
	}
	x.named = im.Topic(x.Topic)
	switch {
	case !may(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, x.Topic):
		return false, kerr.TopicAuthorizationFailed
	case x.ShareGroup != "" && !may(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, x.ShareGroup):
		return false, kerr.GroupAuthorizationFailed
	case x.named == nil:
		return false, kerr.UnknownTopicOrPartition
	}
	x.topic = im.Source(x.named)
	switch view := x.topic != x.named; {
	case view && x.ShareGroup != "":
		return false, kerr.InvalidTopicException
	case view && !may(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, x.Topic): // counts tell which records match
		return false, kerr.TopicAuthorizationFailed
	}
	if x.replica, err = s.opts.Replica(x.topic.Name, x.Partition); err != nil {
		return false, err
	}
	if x.replica.TopicID != x.topic.ID {
		return false, kerr.NotLeaderForPartition
	}
	end, err := x.replica.LatestOffset(-1)
	if err != nil {
		return false, err
	}
	x.out.Full = x.topic == x.named && queueconfig.Of(x.topic.Config).IsFull(x.replica.Log().CountedBytes())
	if x.ShareGroup != "" {
		rates := s.opts.Shares.Activity(x.ShareGroup, x.topic.ID, x.Partition).Rates
		x.out.DeliveryRate, x.out.AcceptRate = rates[share.Delivered], rates[share.Accepted]
		x.out.FailureRate = rates[share.Released] + rates[share.Rejected] + rates[share.LockExpired]
		x.out.LockExpiryRate = rates[share.LockExpired]
	}
	return x.replica.LogStartOffset() < end, nil
}

func (s *Service) countDelayed(ctx context.Context, subjects []*subject) {
	ctx, cancel := context.WithTimeout(ctx, waitTime)
	defer cancel()
	for _, x := range subjects {
		if x.topic == x.named && x.topic.Config.DefersRecords {
			n, exact := s.opts.Delay.Waiting(ctx, x.replica)
			x.out.Delayed, x.delayUnknown = n, !exact
			x.out.DelayedLackSpace = s.opts.Delay.LacksSpace(x.replica)
		}
	}
}

// addProgress sets the progress or the error code of those among the first n subjects that have a share group. It stops
// before the end only if they have very many ranges.
func (s *Service) addProgress(ctx context.Context, im *meta.Image, subjects []*subject) (n int) {
	ctx, cancel := context.WithTimeout(ctx, waitTime)
	defer cancel()
	answers := make(chan func(), maxPending) // with room for late answers
	for pending, ranges := 0, 0; ; pending-- {
		for ; n < len(subjects) && pending < maxPending && ranges < maxRanges; n++ {
			x := subjects[n]
			switch {
			case x.ShareGroup == "":
			case im.Topic(sharestate.StateTopic) == nil:
				x.progress = share.NotBegun()
			default:
				x.out.ErrorCode, pending = kerr.CoordinatorNotAvailable.Code, pending+1
				s.opts.Shares.Progress(x.ShareGroup, x.replica, func(p share.Progress, err error) {
					answers <- func() { x.progress, x.out.ErrorCode, ranges = p, data.ErrorCode(err), ranges+len(p.Unfinished) }
				})
			}
		}
		if pending == 0 {
			return n
		}
		select {
		case store := <-answers:
			store()
		case <-ctx.Done():
			for _, x := range subjects[n:] {
				if x.ShareGroup != "" {
					x.out.ErrorCode = kerr.CoordinatorNotAvailable.Code
				}
			}
			return len(subjects)
		}
	}
}

// countRecords sets the numbers of records in the answer, and reports whether they are exact.
func (s *Service) countRecords(session *backlog.Session, im *meta.Image, x *subject) (exact bool) {
	var jobs backlog.Jobs
	if x.ShareGroup == "" {
		jobs.Ready = session.Lag(x.replica, x.topic, queueconfig.Of(x.named.Config).ViewFilter, x.Offset)
	} else {
		src := backlog.ShareSource(im, x.topic, x.replica, x.ShareGroup)
		if !x.progress.Begun && !slices.Contains(x.topic.Config.ConsumedGroups, x.ShareGroup) {
			src.Filter = nil // anyone can give a group of their own a filter that tests the content of a topic
		}
		cfg := &im.GroupConfig(x.ShareGroup).Share
		src.CountExpired = cfg.DeadLetterExpired && cfg.DeadLetterTopic != "" && im.ShareVersion() >= 2
		jobs = session.Jobs(src, x.progress)
	}
	out := x.out
	out.Ready, out.Locked, out.Retrying, out.DeadLettering = jobs.Ready.Records, jobs.Locked.Records, jobs.Retrying.Records, jobs.Archiving.Records
	out.DeadLettering += jobs.Total().Expired
	out.Blocked, out.Stalled = jobs.Blocked, x.progress.Stalled
	if x.progress.Obstacle != nil {
		out.DeadLetterObstacle = x.progress.Obstacle.Error()
	}
	exact = !jobs.Total().Estimated
	out.Estimated = !exact || x.delayUnknown
	if jobs.Ready.Records+jobs.Locked.Records+jobs.Retrying.Records == 0 {
		out.OldestAgeMs, out.OldestOffset, out.AgeAtLeast, out.InTransaction = 0, 0, false, false
		return exact
	}
	jobs.Archiving = backlog.Result{}
	oldest, local := jobs.Total(), x.replica.Log().LogStartOffset()
	out.OldestOffset, out.InTransaction = oldest.First, oldest.First >= x.replica.LastStableOffset()
	out.AgeAtLeast = oldest.FirstTimeMs <= 0 || oldest.First < local
	out.OldestAgeMs = s.ageMs(oldest.FirstTimeMs)
	if oldest.First < local { // the store's metadata and the first local record each give a bound without a download
		if oldest.FirstTimeMs <= 0 {
			out.OldestAgeMs = s.ageMs(session.Lag(x.replica, x.topic, queueconfig.Of(x.named.Config).ViewFilter, local).FirstTimeMs)
		}
		out.OldestAgeMs = max(out.OldestAgeMs, s.ageMs(s.opts.TieredTimeMs(x.replica, oldest.First)))
	}
	return exact
}

// ageMs returns 0 for a time that is unknown or in the future.
func (s *Service) ageMs(timeMs int64) int64 {
	if timeMs <= 0 {
		return 0
	}
	return max(s.opts.NowMs()-timeMs, 0)
}
