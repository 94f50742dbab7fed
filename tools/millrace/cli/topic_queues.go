package cli

import (
	"strings"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

// topicQueue is what `topic list` and `topic describe` show of the queue features.
type topicQueue struct {
	queues.TopicSettings
	Waiting *optional `json:"waiting,omitempty"` // nil if no message can wait
}

// queueSettings returns nothing after an error, because a listing is useful without them.
func (s *session) queueSettings(topics []string) map[string]queues.TopicSettings {
	s, cancel := s.briefly()
	defer cancel()
	all, err := queues.DescribeTopics(s.ctx, s.client, topics...)
	if err != nil {
		s.notef("Queue features and views are missing: %v", admin.Concise(err))
	}
	return all
}

// settingsOf returns the zero value after an error, because it only serves to explain another error.
func (s *session) settingsOf(topic string) queues.TopicSettings {
	s, cancel := s.briefly()
	defer cancel()
	all, _ := queues.DescribeTopics(s.ctx, s.client, topic)
	return all[topic]
}

func (s *session) topicQueue(topic string, settings queues.TopicSettings) topicQueue {
	q := topicQueue{TopicSettings: settings}
	if settings.MayHaveWaiting() {
		q.Waiting = new(queues.CountWaiting(s.ctx, s.client, topic))
	}
	return q
}

func (q topicQueue) print(s *session, views []string) {
	if q.ViewOf != "" {
		s.printf("It is a read-only view of topic %s.", q.ViewOf)
	}
	if refusal := q.WriteRefusal(); refusal != "" {
		s.printf("It %s.", refusal)
	}
	if q.Queue {
		s.printf("It is a queue. `millrace queue describe` shows its jobs and settings.")
	}
	if len(q.Features) > 0 {
		s.printf("Queue features: %s", strings.Join(q.Features, ", "))
	}
	if q.Waiting != nil {
		s.printf("Waiting messages: %s", q.Waiting)
	}
	if len(views) > 0 {
		s.printf("Views: %s", strings.Join(views, ", "))
	}
}
