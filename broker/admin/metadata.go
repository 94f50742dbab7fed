package admin

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// allTopics caches the Metadata entries of all topics for one state, because clients poll them. Each list is built on
// first use.
type allTopics struct {
	of     state
	plain  []kmsg.MetadataResponseTopic
	withOp []kmsg.MetadataResponseTopic // with authorized operations
}

// autoCreateWait bounds how long Metadata waits for the topics that it creates. Creation normally takes milliseconds.
const autoCreateWait = time.Second

// Metadata handles the Metadata request (key 3, versions 0-13).
//
// If the request auto-creates topics, Metadata blocks until they exist, for at most autoCreateWait. Kafka answers
// UNKNOWN_TOPIC_OR_PARTITION at once, and some group leaders then assign no partitions and never ask again.
func (a *Admin) Metadata(c server.Client, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	im := a.state()
	resp, missing := a.metadata(im, c, req)
	if len(missing) == 0 || !im.Config.AutoCreateTopics || req.Version >= 4 && !req.AllowAutoTopicCreation {
		return resp
	}
	select {
	case <-a.creator.AutoCreate(c, missing):
		resp, _ = a.metadata(a.state(), c, req)
	case <-time.After(autoCreateWait):
	}
	return resp
}

// metadata builds the response from one state. missing lists the requested topics that could be created.
func (a *Admin) metadata(im state, c server.Client, req *kmsg.MetadataRequest) (resp *kmsg.MetadataResponse, missing []string) {
	resp = req.ResponseKind().(*kmsg.MetadataResponse)
	live := liveBrokers(im.Image, c.Listener)
	for _, b := range append(live, a.recentlyFenced(im.Image, c, live)...) {
		out := kmsg.NewMetadataResponseBroker()
		out.NodeID, out.Host, out.Port, out.Rack = b.id, b.host, b.port, b.rack
		resp.Brokers = append(resp.Brokers, out)
	}
	resp.ClusterID = &im.ClusterID
	resp.ControllerID = a.controllerID(live)
	resp.AuthorizedOperations = operations(req.IncludeClusterAuthorizedOperations, clusterOperations)
	switch {
	case req.Topics == nil || req.Version == 0 && len(req.Topics) == 0:
		resp.Topics = a.everyTopic(im, req.IncludeTopicAuthorizedOperations)
	default:
		resp.Topics, missing = namedTopics(im, req)
	}
	return resp, missing
}

func (a *Admin) everyTopic(im state, withOp bool) []kmsg.MetadataResponseTopic {
	kept := a.all.Load()
	if kept == nil || kept.of.Image != im.Image || !slices.Equal(kept.of.onlineDirs, im.onlineDirs) {
		kept = &allTopics{of: im}
	}
	topics := kept.plain
	if withOp {
		topics = kept.withOp
	}
	if topics != nil || len(im.Topics()) == 0 {
		return topics
	}
	topics = make([]kmsg.MetadataResponseTopic, 0, len(im.Topics()))
	for _, t := range im.Topics() {
		topics = append(topics, metadataTopic(im, t, withOp))
	}
	next := *kept
	if withOp {
		next.withOp = topics
	} else {
		next.plain = topics
	}
	a.all.Store(&next)
	return topics
}

// namedTopics describes each requested topic once, in request order. It looks topics up by ID if the request has any
// IDs, and otherwise by name. missing lists the legal names that do not exist.
func namedTopics(im state, req *kmsg.MetadataRequest) (out []kmsg.MetadataResponseTopic, missing []string) {
	byID := false
	for _, t := range req.Topics {
		if t.TopicID != (meta.ID{}) {
			byID = true
		}
	}
	out = []kmsg.MetadataResponseTopic{}
	seenIDs, seenNames := make(map[meta.ID]bool), make(map[string]bool)
	for _, t := range req.Topics {
		switch {
		case byID:
			if t.TopicID == (meta.ID{}) || seenIDs[t.TopicID] {
				continue
			}
			seenIDs[t.TopicID] = true
			if found := im.TopicByID(t.TopicID); found != nil {
				out = append(out, metadataTopic(im, found, req.IncludeTopicAuthorizedOperations))
				continue
			}
			out = append(out, metadataError(kerr.UnknownTopicID, nil, t.TopicID, req))
		case t.Topic == nil:
			out = append(out, metadataError(kerr.InvalidRequest, text(""), meta.ID{}, req))
		case seenNames[*t.Topic]:
		default:
			seenNames[*t.Topic] = true
			found := im.Topic(*t.Topic)
			if found != nil {
				out = append(out, metadataTopic(im, found, req.IncludeTopicAuthorizedOperations))
				continue
			}
			e := kerr.UnknownTopicOrPartition
			if meta.ValidateTopicName(*t.Topic) != nil {
				e = kerr.InvalidTopicException
			} else if *t.Topic != meta.ClusterMetadata {
				missing = append(missing, *t.Topic)
			}
			out = append(out, metadataError(e, t.Topic, meta.ID{}, req))
		}
	}
	return out, missing
}

func metadataTopic(im state, t *meta.Topic, withOp bool) kmsg.MetadataResponseTopic {
	out := kmsg.NewMetadataResponseTopic()
	out.Topic, out.TopicID, out.IsInternal = &t.Name, t.ID, t.Internal
	out.AuthorizedOperations = operations(withOp, topicOperations)
	t = im.Source(t)
	out.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(t.Partitions))
	for i := range t.Partitions {
		p := &t.Partitions[i]
		leader, errorCode := im.leader(p)
		out.Partitions[i] = kmsg.MetadataResponseTopicPartition{
			ErrorCode: errorCode, Partition: int32(i), Leader: leader, LeaderEpoch: p.LeaderEpoch,
			Replicas: p.Replicas, ISR: p.ISR, OfflineReplicas: im.offline(p),
		}
	}
	return out
}

func metadataError(e *kerr.Error, name *string, id meta.ID, req *kmsg.MetadataRequest) kmsg.MetadataResponseTopic {
	out := kmsg.NewMetadataResponseTopic()
	out.ErrorCode, out.Topic, out.TopicID = e.Code, name, id
	if name != nil {
		out.IsInternal = meta.IsInternal(*name)
	} else if req.Version < 12 {
		out.Topic = text("") // the name is not nullable before version 12
	}
	out.AuthorizedOperations = operations(req.IncludeTopicAuthorizedOperations, topicOperations)
	return out
}
