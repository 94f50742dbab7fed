package access

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// needCreate checks for Create on the cluster or on the topic.
func (c caller) needCreate(name string) *kerr.Error {
	if c.may(create, cluster) {
		return nil
	}
	return c.need(create, topic(name))
}

// CreateTopics needs Create on the cluster or on each topic. The response has a topic's configs only with
// DescribeConfigs on it.
var CreateTopics = rule(func(c caller, req *kmsg.CreateTopicsRequest) decision {
	checks := c.configChecks()
	d := eachItem(&req.Topics, func(t kmsg.CreateTopicsRequestTopic) *kerr.Error {
		if err := c.needCreate(t.Topic); err != nil {
			return err
		}
		settings := convert(t.Configs, func(x kmsg.CreateTopicsRequestTopicConfig) Setting { return Setting{x.Name, x.Value} })
		return checks.need(meta.Resource{Type: meta.TopicResource, Name: t.Topic}, nil, settings)
	}, func(resp *kmsg.CreateTopicsResponse, t kmsg.CreateTopicsRequestTopic, code int16) {
		out := kmsg.NewCreateTopicsResponseTopic()
		out.Topic, out.ErrorCode, out.ErrorMessage = t.Topic, code, checks.message(code)
		resp.Topics = append(resp.Topics, out)
	})
	return after(d, func(resp *kmsg.CreateTopicsResponse) {
		for i := range resp.Topics {
			if t := &resp.Topics[i]; t.ErrorCode == 0 && !c.may(describeConfigs, topic(t.Topic)) {
				t.ConfigErrorCode, t.Configs = kerr.TopicAuthorizationFailed.Code, []kmsg.CreateTopicsResponseTopicConfig{}
				t.NumPartitions, t.ReplicationFactor = -1, -1
			}
		}
	})
})

// DeleteTopics needs Delete on the cluster or on each topic. Delete on the source of a view allows deleting the view by its
// ID, so that a reader cannot keep a topic from being deleted.
var DeleteTopics = rule(func(c caller, req *kmsg.DeleteTopicsRequest) decision {
	if c.may(del, cluster) {
		return serve
	}
	if req.Version < 6 {
		return eachItem(&req.TopicNames, c.needDeleteByName, addError)
	}
	unnamed := map[meta.ID]bool{} // the views whose names the client must not learn
	d := eachItem(&req.Topics, func(t kmsg.DeleteTopicsRequestTopic) *kerr.Error {
		switch byID := t.TopicID != (meta.ID{}); {
		case byID == (t.Topic != nil):
			return kerr.InvalidRequest
		case byID:
			if view := c.image().TopicByID(t.TopicID); view != nil && view.IsView() && c.may(del, topic(view.Config.ViewSource)) {
				unnamed[view.ID] = !c.may(describe, topic(view.Name))
				return nil
			}
			return c.needTopic(del, true, "", t.TopicID)
		}
		return c.needDeleteByName(*t.Topic)
	}, func(resp *kmsg.DeleteTopicsResponse, t kmsg.DeleteTopicsRequestTopic, code int16) {
		if found := c.image().TopicByID(t.TopicID); t.Topic == nil && found != nil && c.may(describe, topic(found.Name)) {
			t.Topic = &found.Name
		}
		resp.Topics = append(resp.Topics, kmsg.DeleteTopicsResponseTopic{Topic: t.Topic, TopicID: t.TopicID, ErrorCode: code, ErrorMessage: message(code)})
	})
	return after(d, func(resp *kmsg.DeleteTopicsResponse) {
		for i := range resp.Topics {
			if t := &resp.Topics[i]; unnamed[t.TopicID] {
				t.Topic = nil
			}
		}
	})
})

// needDeleteByName tells a client that may describe a topic, but not delete it, if it does not exist.
func (c caller) needDeleteByName(name string) *kerr.Error {
	err := c.need(del, topic(name))
	switch {
	case !c.may(describe, topic(name)):
		return cmp.Or(err, c.need(describe, topic(name)))
	case err != nil && c.image().Topic(name) == nil:
		return kerr.UnknownTopicOrPartition
	}
	return err
}

// CreatePartitions needs Alter on each topic.
var CreatePartitions = rule(func(c caller, req *kmsg.CreatePartitionsRequest) decision {
	return eachItem(&req.Topics, func(t kmsg.CreatePartitionsRequestTopic) *kerr.Error { return c.need(alter, topic(t.Topic)) }, addCode)
})
