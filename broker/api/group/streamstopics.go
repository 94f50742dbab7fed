package group

import (
	"cmp"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/group/streams"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// topicCreation is the state of creating a streams group's internal topics, which are its repartition and changelog topics.
// A heartbeat that finds some missing starts a CreateTopics request in the background, and does not wait for it. Later
// heartbeats report a failure and try again. A group has at most one request in flight.
type topicCreation struct {
	inFlight bool
	retryAt  time.Time // the earliest time for the next attempt
	failure  string    // the topic and the error of the last attempt, or "" if it has not failed
}

// creationRetryDelay is the pause between two attempts.
const creationRetryDelay = 5 * time.Second

// topicProblem returns the status that tells a member what is wrong with the group's topics, or nil. If internal topics are
// missing, it starts to create them with the permissions of the client that sent the heartbeat. The group's shard must be
// locked, and g.layout (the topology applied to the existing topics) must be up to date.
func (g *streamsGroup) topicProblem(client server.Client) *streams.Status {
	problem := g.layout.Problem
	creation := &g.creation
	if len(g.layout.Missing) == 0 {
		creation.failure, creation.retryAt = "", time.Time{}
		return problem
	}
	// If the client may not create the topics, tell only this member so. That does not count as an attempt, so a member with
	// the permission need not wait for creationRetryDelay.
	mayCreate := func(topic string) bool { return g.sh.svc.mayCreate(client, topic) }
	if denied := g.layout.Denied(mayCreate); denied != nil {
		return denied
	}
	if !creation.inFlight && !g.sh.svc.opts.Now().Before(creation.retryAt) { // the next attempt is due
		g.createTopics(client, g.layout.Missing)
	}
	if creation.failure != "" {
		return streams.NewStatus(problem.StatusCode, "%s; failed to create %s", problem.StatusDetail, creation.failure)
	}
	return problem
}

func (s *Service) mayCreate(c server.Client, topic string) bool {
	return s.opts.MayCreate == nil || s.opts.MayCreate(c, topic)
}

// createTopics sends a CreateTopics request on a new goroutine, because it may block, and stores the outcome in g.creation.
func (g *streamsGroup) createTopics(c server.Client, topics []kmsg.CreateTopicsRequestTopic) {
	svc := g.sh.svc
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version = req.MaxVersion()
	req.Topics = topics
	g.creation.inFlight = true
	svc.spawn(func() {
		failure := firstCreationFailure(svc.opts.CreateTopics(c, req))
		g.sh.Lock()
		defer g.sh.Unlock()
		// The attempts repeat, so a failure is logged only if it differs from the previous one.
		if failure != "" && failure != g.creation.failure {
			svc.log.Warn("failed to create an internal topic of a streams group", "group", coordinator.TruncateForLog(g.id), "err", failure)
		}
		g.creation = topicCreation{retryAt: svc.opts.Now().Add(creationRetryDelay), failure: failure}
	})
}

// firstCreationFailure returns "topic: message" for the first topic that failed, or "". A topic that exists already is not
// a failure.
func firstCreationFailure(resp *kmsg.CreateTopicsResponse) string {
	for _, t := range resp.Topics {
		if err := kerr.TypedErrorForCode(t.ErrorCode); err != nil && err != kerr.TopicAlreadyExists {
			return t.Topic + ": " + *cmp.Or(t.ErrorMessage, &err.Description)
		}
	}
	return ""
}
