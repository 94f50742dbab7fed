package controller

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/broker/security/quota"
	"millrace/net/server"
	"millrace/net/wire"
)

// topicToDelete is a topic to delete, identified by name or ID, together with its result.
type topicToDelete struct {
	name *string
	id   meta.ID
	err  *apiError
}

// DeleteTopics handles the DeleteTopics request (key 20, versions 1-6).
func (c *Controller) DeleteTopics(client server.Client, req *kmsg.DeleteTopicsRequest) *kmsg.DeleteTopicsResponse {
	resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
	topics := topicsToDelete(req)
	if !c.store.Image().DeletesTopics() {
		r := standardError(kerr.TopicDeletionDisabled)
		if req.Version < 3 {
			r = errorf(kerr.InvalidRequest, "%s", kerr.TopicDeletionDisabled.Description)
		}
		for _, t := range topics {
			t.err = r
		}
	} else {
		m := c.mutationQuota(client, req.Version >= 5)
		c.deleteTopics(client, topics, m)
		resp.ThrottleMillis = m.ThrottleMs(time.Now())
	}
	for _, t := range wire.LastOfEach(topics, (*topicToDelete).key) { // a name and an ID may stand for the same topic
		out := kmsg.DeleteTopicsResponseTopic{Topic: t.name, TopicID: t.id}
		out.ErrorCode, out.ErrorMessage = t.err.result()
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func topicsToDelete(req *kmsg.DeleteTopicsRequest) []*topicToDelete {
	var out []*topicToDelete
	if req.Version < 6 {
		for i := range req.TopicNames {
			out = append(out, &topicToDelete{name: &req.TopicNames[i]})
		}
	} else {
		for _, t := range req.Topics {
			out = append(out, &topicToDelete{name: t.Topic, id: t.TopicID})
		}
	}
	return rejectAmbiguous(out)
}

// rejectAmbiguous sets an error on topics that have neither or both of a name and an ID. A topic that occurs more than
// once is reduced to a single entry, with an error.
func rejectAmbiguous(topics []*topicToDelete) []*topicToDelete {
	mentions := countBy(topics, (*topicToDelete).key)
	for _, t := range topics {
		switch repeated := mentions[t.key()] > 1; {
		case t.name != nil && !t.id.IsZero():
			t.err = errorf(kerr.InvalidRequest, "You may not specify both topic name and topic id.")
		case t.name == nil && t.id.IsZero():
			t.err = errorf(kerr.InvalidRequest, "Neither topic name nor id were specified.")
		case repeated && t.name != nil:
			t.err = errorf(kerr.InvalidRequest, "Duplicate topic name.")
		case repeated:
			t.err = errorf(kerr.InvalidRequest, "Duplicate topic id.")
		}
	}
	return wire.LastOfEach(topics, (*topicToDelete).key)
}

type topicKey struct {
	name    string
	id      meta.ID
	refused bool // so that a refusal never replaces the answer to an entry that deleted the topic
}

func (t *topicToDelete) key() topicKey { return topicKey{*cmp.Or(t.name, new("")), t.id, t.err != nil} }

func (c *Controller) deleteTopics(client server.Client, topics []*topicToDelete, m *quota.Mutations) {
	build := func(im *meta.Image) []meta.Change {
		found := make(map[meta.ID]int) // how often each topic occurs in the request
		for _, t := range topics {
			if t.err == nil {
				t.err = t.find(im)
			}
			if t.err == nil {
				found[t.id]++
			}
		}
		var changes []meta.Change
		views, deleted := viewsBySource(im), make(map[meta.ID]bool)
		for _, t := range viewsFirst(im, topics) {
			switch {
			case t.err != nil:
			case found[t.id] > 1:
				t.err = errorf(kerr.InvalidRequest, "The provided topic name maps to an ID that was already supplied.")
			case *t.name == meta.AuditLog:
				t.err = errorf(kerr.InvalidTopicException, "%s cannot be deleted. Its records expire by retention.ms.", *t.name)
			case meta.IsInternal(*t.name):
				// Kafka allows this. Consumers then lose their positions, and open transactions never end.
				t.err = errorf(kerr.InvalidTopicException, "%s cannot be deleted, because it holds the state of a coordinator.", *t.name)
			default:
				refusal := firstRefusal(c.rules.Delete, func(rule DeletionRule) error { return rule(im, im.TopicByID(t.id)) })
				if t.err = cmp.Or(refusal, checkNoViews(*t.name, views[*t.name], deleted)); t.err == nil {
					t.err = admitMutation(m, len(im.TopicByID(t.id).Partitions))
				}
				if t.err == nil {
					changes = append(changes, &meta.RemoveTopicRecord{ID: t.id})
					deleted[t.id] = true
				}
			}
		}
		return changes
	}
	failed := c.checkItems(client.User(), len(topics), maxItemsPerRequest, "topics")
	if failed == nil {
		failed = c.commitFor(client, "delete topics", build)
	}
	for _, t := range topics {
		t.err = cmp.Or(t.err, failed)
	}
}

// viewsFirst orders the topics so that one request can delete a source together with its views.
func viewsFirst(im *meta.Image, topics []*topicToDelete) []*topicToDelete {
	var views, others []*topicToDelete
	for _, t := range topics {
		if found := im.TopicByID(t.id); found != nil && found.IsView() {
			views = append(views, t)
		} else {
			others = append(others, t)
		}
	}
	return append(views, others...)
}

// find fills in the missing name or ID from the image.
func (t *topicToDelete) find(im *meta.Image) *apiError {
	if t.name == nil {
		found := im.TopicByID(t.id)
		if found == nil {
			return standardError(kerr.UnknownTopicID)
		}
		t.name = &found.Name
		return nil
	}
	found := im.Topic(*t.name)
	if found == nil {
		return standardError(kerr.UnknownTopicOrPartition)
	}
	t.id = found.ID
	return nil
}
