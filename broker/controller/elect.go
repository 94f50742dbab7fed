package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// ElectLeaders handles the ElectLeaders request (key 43, versions 0-2). With one broker every partition already has its
// preferred leader. A request for all partitions gets each topic with no partitions, which is also Kafka's answer when
// no election is needed.
func (c *Controller) ElectLeaders(_ server.Client, req *kmsg.ElectLeadersRequest) *kmsg.ElectLeadersResponse {
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	im := c.store.Image()
	if req.Topics == nil {
		for _, t := range im.Topics() {
			rt := kmsg.NewElectLeadersResponseTopic()
			rt.Topic = t.Name
			resp.Topics = append(resp.Topics, rt)
		}
	}
	for _, t := range req.Topics {
		rt := kmsg.NewElectLeadersResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewElectLeadersResponseTopicPartition()
			rp.Partition = p
			rp.ErrorCode, rp.ErrorMessage = elect(im, t.Topic, p).result()
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

func elect(im *meta.Image, topic string, partition int32) *apiError {
	switch t := im.Topic(topic); {
	case t == nil:
		return errorf(kerr.UnknownTopicOrPartition, "No such topic as %s", topic)
	case partition < 0 || int(partition) >= len(t.Partitions):
		return errorf(kerr.UnknownTopicOrPartition, "No such partition as %s-%d", topic, partition)
	}
	return errorf(kerr.ElectionNotNeeded, "Leader election not needed for topic partition.")
}
