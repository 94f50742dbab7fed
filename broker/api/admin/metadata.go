package admin

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/cost"
	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wait"
)

// allTopics caches the Metadata entries of all topics for one state, because clients poll them. It is built on first use.
type allTopics struct {
	of     state
	topics []kmsg.MetadataResponseTopic // without authorized operations
}

// autoCreateWait bounds how long Metadata waits for the topics that it creates. Creation normally takes milliseconds.
const autoCreateWait = time.Second

// Metadata handles the Metadata request (key 3, versions 0-13).
//
// If the request auto-creates topics, Metadata blocks until they exist, for at most autoCreateWait. Kafka answers
// UNKNOWN_TOPIC_OR_PARTITION at once, and some group leaders then assign no partitions and never ask again. The first request
// for a topic that has just been deleted does not wait, because programs confirm a deletion in that way.
func (a *Admin) Metadata(c server.Client, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	im := a.state()
	missing := topicsToCreate(im, req)
	if a.deleted.take(missing) {
		a.creator.AutoCreate(c, missing)
	} else if len(missing) > 0 {
		wait.Sleep(a.creator.AutoCreate(c, missing), autoCreateWait)
		im = a.state()
	}
	if !cost.TicketOf(c.Context()).Expect(metadataBytes(im, req)) {
		return req.ResponseKind().(*kmsg.MetadataResponse)
	}
	return a.metadata(im, c, req)
}

func asksForAllTopics(req *kmsg.MetadataRequest) bool {
	return req.Topics == nil || req.Version == 0 && len(req.Topics) == 0
}

// asksByID reports whether the request has a topic ID. Its names are then ignored.
func asksByID(req *kmsg.MetadataRequest) bool {
	return slices.ContainsFunc(req.Topics, func(t kmsg.MetadataRequestTopic) bool { return t.TopicID != meta.ID{} })
}

// topicsToCreate returns the legal names in the request that do not exist, each once, if they are to be created.
func topicsToCreate(im state, req *kmsg.MetadataRequest) (missing []string) {
	if !im.Config.AutoCreateTopics || req.Version >= 4 && !req.AllowAutoTopicCreation || asksByID(req) {
		return nil
	}
	seen := map[string]bool{meta.ClusterMetadata: true}
	for _, t := range req.Topics {
		if t.Topic != nil && im.Topic(*t.Topic) == nil && !seen[*t.Topic] && meta.ValidateTopicName(*t.Topic) == nil {
			seen[*t.Topic] = true
			missing = append(missing, *t.Topic)
		}
	}
	return missing
}

// metadataEntryBytes is about the memory of one topic or partition of a response.
const metadataEntryBytes = 128

// metadataBytes estimates the memory for the existing topics of a response.
func metadataBytes(im state, req *kmsg.MetadataRequest) (n int) {
	bytesOf := func(t *meta.Topic) int { return len(t.Name) + metadataEntryBytes*(1+len(im.Source(t).Partitions)) }
	if asksForAllTopics(req) {
		for _, t := range im.Topics() {
			n += bytesOf(t)
		}
		return n
	}
	seen := map[*meta.Topic]bool{nil: true}
	for _, asked := range req.Topics {
		t := im.TopicByID(asked.TopicID)
		if t == nil && asked.Topic != nil {
			t = im.Topic(*asked.Topic)
		}
		if !seen[t] {
			seen[t] = true
			n += bytesOf(t)
		}
	}
	return n
}

// metadata builds the response from one state.
func (a *Admin) metadata(im state, c server.Client, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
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
	case asksForAllTopics(req):
		resp.Topics = a.everyTopic(im, req.IncludeTopicAuthorizedOperations)
	default:
		resp.Topics = namedTopics(im, req)
	}
	resp.Topics = hideUnlisted(resp.Topics, req.Version, live, withoutListener(im.Image, c.Listener))
	return resp
}

func (a *Admin) everyTopic(im state, withOp bool) []kmsg.MetadataResponseTopic {
	kept := a.all.Load()
	if kept == nil || kept.of.Image != im.Image || !slices.Equal(kept.of.onlineDirs, im.onlineDirs) {
		kept = &allTopics{im, make([]kmsg.MetadataResponseTopic, 0, len(im.Topics()))}
		for _, t := range im.Topics() {
			kept.topics = append(kept.topics, metadataTopic(im, t, false))
		}
		a.all.Store(kept)
	}
	if !withOp {
		return kept.topics
	}
	topics := slices.Clone(kept.topics)
	for i := range topics {
		topics[i].AuthorizedOperations = topicOperations
	}
	return topics
}

// namedTopics describes each requested topic once, in request order. It looks topics up by ID if the request has any
// IDs, and otherwise by name.
func namedTopics(im state, req *kmsg.MetadataRequest) []kmsg.MetadataResponseTopic {
	byID := asksByID(req)
	out := []kmsg.MetadataResponseTopic{}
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
			out = append(out, metadataError(kerr.InvalidRequest, new(""), meta.ID{}, req))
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
			}
			out = append(out, metadataError(e, t.Topic, meta.ID{}, req))
		}
	}
	return out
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
		out.Topic = new("") // the name is not nullable before version 12
	}
	out.AuthorizedOperations = operations(req.IncludeTopicAuthorizedOperations, topicOperations)
	return out
}
