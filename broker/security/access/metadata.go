package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// Metadata needs Describe on each topic, and Create for one that the request would create. A request for all topics
// lists those that the client may describe.
var Metadata = rule(func(c caller, req *kmsg.MetadataRequest) decision {
	all := req.Topics == nil || req.Version == 0 && len(req.Topics) == 0
	denied := c.removeMetadataTopics(req)
	return amend(func(resp *kmsg.MetadataResponse) {
		c.narrow(&resp.AuthorizedOperations, cluster)
		found := resp.Topics // shared with other responses
		if !all && len(req.Topics) == 0 {
			found = nil // in version 0, the handler has taken the emptied list for all topics
		}
		resp.Topics = nil
		for _, t := range found {
			if t.Topic != nil && *t.Topic != "" {
				if !c.may(describe, topic(*t.Topic)) {
					continue
				}
				c.narrow(&t.AuthorizedOperations, topic(*t.Topic))
			}
			resp.Topics = append(resp.Topics, t)
		}
		resp.Topics = append(resp.Topics, denied...)
	})
})

// removeMetadataTopics removes the denied topics from a request, and returns one entry of the response for each.
func (c caller) removeMetadataTopics(req *kmsg.MetadataRequest) (out []kmsg.MetadataResponseTopic) {
	im := c.image()
	creates := im.Config.AutoCreateTopics && (req.Version < 4 || req.AllowAutoTopicCreation)
	hasID := func(t kmsg.MetadataRequestTopic) bool { return t.TopicID != meta.ID{} }
	byID := slices.ContainsFunc(req.Topics, hasID)
	if byID { // the handler ignores names beside IDs, but would not once the IDs are removed
		req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.MetadataRequestTopic) bool { return !hasID(t) })
	}
	denied := remove(&req.Topics, func(t kmsg.MetadataRequestTopic) *kerr.Error {
		switch {
		case byID:
			return c.needTopic(describe, true, "", t.TopicID)
		case t.Topic == nil:
			return nil
		}
		if err := c.need(describe, topic(*t.Topic)); err != nil || !creates || im.Topic(*t.Topic) != nil {
			return err
		}
		return c.needCreate(*t.Topic)
	})
	type key struct {
		name string
		id   meta.ID
	}
	seen := map[key]bool{}
	for _, d := range denied {
		k := key{id: d.item.TopicID}
		if !byID {
			k.name = *d.item.Topic
		}
		if seen[k] {
			continue
		}
		seen[k] = true
		t := kmsg.NewMetadataResponseTopic()
		t.ErrorCode, t.TopicID = d.code, k.id
		if !byID || req.Version < 12 { // the name is not nullable before version 12
			t.Topic = &k.name
		}
		out = append(out, t)
	}
	return out
}

// DescribeTopicPartitions needs Describe on each topic. A request for all topics lists those that the client may
// describe.
var DescribeTopicPartitions = rule(func(c caller, req *kmsg.DescribeTopicPartitionsRequest) decision {
	type (
		requested = kmsg.DescribeTopicPartitionsRequestTopic
		response  = kmsg.DescribeTopicPartitionsResponse
	)
	if len(req.Topics) == 0 {
		// Filtering the response would not do: its cursor could name a hidden topic.
		for _, t := range c.image().Topics() {
			if c.may(describe, topic(t.Name)) {
				req.Topics = append(req.Topics, requested{Topic: t.Name})
			}
		}
		if len(req.Topics) == 0 {
			return refuse(func(*response) {})
		}
	} else if req.Cursor != nil && !slices.ContainsFunc(req.Topics, func(t requested) bool { return t.Topic == req.Cursor.Topic }) {
		req.Cursor.Partition = -1 // the cursor stays invalid when it is moved below
	}
	d := eachItem(&req.Topics, func(t requested) *kerr.Error { return c.need(describe, topic(t.Topic)) }, addCode)
	if !d.refused && req.Cursor != nil && req.Cursor.Partition >= 0 && !moveCursor(req) {
		d.refused = true
	}
	return after(d, func(resp *response) {
		for i := range resp.Topics {
			c.narrow(&resp.Topics[i].AuthorizedOperations, topic(*resp.Topics[i].Topic))
		}
	})
})

// moveCursor moves the cursor to the first topic of the request that does not sort before it, because the handler
// refuses a cursor at any other topic. It reports whether there is one.
func moveCursor(req *kmsg.DescribeTopicPartitionsRequest) (found bool) {
	var first string
	for _, t := range req.Topics {
		if t.Topic >= req.Cursor.Topic && (!found || t.Topic < first) {
			first, found = t.Topic, true
		}
	}
	if first != req.Cursor.Topic {
		req.Cursor.Topic, req.Cursor.Partition = first, 0
	}
	return found
}

// DescribeCluster needs no rights.
var DescribeCluster = rule(func(c caller, _ *kmsg.DescribeClusterRequest) decision {
	return amend(func(resp *kmsg.DescribeClusterResponse) { c.narrow(&resp.ClusterAuthorizedOperations, cluster) })
})

// DescribeControllers is the rule of DescribeCluster on a controller listener. As in Kafka, it needs Alter on the cluster.
var DescribeControllers = rule(func(c caller, req *kmsg.DescribeClusterRequest) decision {
	err := c.need(alter, cluster)
	if err == nil {
		return DescribeCluster.decide(c, req)
	}
	return refuseIf(err, setError)
})

// FindCoordinator needs Describe on the group or the transactional ID, and ClusterAction for any other type of key.
var FindCoordinator = rule(func(c caller, req *kmsg.FindCoordinatorRequest) decision {
	check := func(key string) *kerr.Error {
		switch req.CoordinatorType {
		case 0:
			return c.need(describe, group(key))
		case 1:
			return c.need(describe, transaction(key))
		}
		return c.need(clusterAction, cluster)
	}
	if req.Version < 4 {
		return refuseIf(check(req.CoordinatorKey), func(resp *kmsg.FindCoordinatorResponse, code int16) {
			resp.ErrorCode, resp.ErrorMessage, resp.NodeID, resp.Port = code, message(code), -1, -1
		})
	}
	return eachItem(&req.CoordinatorKeys, check, func(resp *kmsg.FindCoordinatorResponse, key string, code int16) {
		resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{
			Key: key, NodeID: -1, Port: -1, ErrorCode: code, ErrorMessage: message(code),
		})
	})
})
