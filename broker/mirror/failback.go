package mirror

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/extension/mirrors"
	"millrace/broker/meta"
	"millrace/broker/mirror/link"
	"millrace/broker/mirror/source"
	"millrace/net/wait"
)

// failback makes this cluster a copy of the one that has promoted its topics. That one's mirror has the same name, and knows where
// the two logs of each partition part.
func (c *command) failback() error {
	old := c.link
	src, err := c.connect()
	if src == nil {
		return err
	}
	defer src.Close()
	theirs := c.askPromoted(src)
	if c.blocked() {
		return nil
	}
	if old.ID != "" && old.SourceClusterID != c.link.SourceClusterID {
		return invalid("this cluster has another mirror with the name %s; delete it first", old.Name)
	}
	own := c.link.Settings
	c.link.Settings = theirs.Settings
	c.link.Settings.Source, c.link.Settings.ConfigFile, c.link.Settings.ThrottleBytes = own.Source, own.ConfigFile, own.ThrottleBytes
	// The name of this cluster's earlier mirror would hide the topics that it has promoted.
	var everything link.Link
	found, err := surveySource(c.ctx, src, everything, c.Topics, c.service.Image())
	if err != nil {
		c.unreachable(err)
		return nil
	}
	handovers := c.planHandovers(theirs, found)
	if len(handovers) == 0 && !c.blocked() {
		c.problem("", "the other cluster has promoted no topic of %s that remains to be failed back; run `millrace mirror failover` there first", c.link.Name)
	}
	c.countCuts(handovers)
	found.topics = slices.DeleteFunc(found.topics, func(t link.SourceTopic) bool { return !c.link.Settings.Topics.Matches(t.Name) })
	c.inspectOthers(src, found)
	c.probeFromAllBrokers()
	return c.commit(func(x *link.Change) { x.Create = &link.Creation{Link: c.link, Handovers: handovers} })
}

func (c *command) askPromoted(src *source.Cluster) (theirs mirrors.Mirror) {
	found, err := askMirrors(c.ctx, src, c.link.Name, mirrors.WithPartitions)
	switch {
	case !c.link.SourceIsMillrace:
		c.problem("", "the source is not Millrace; a failback runs on the old cluster, with --source naming the one that has taken over")
	case errors.Is(err, kerr.ResourceNotFound):
		c.problem("", "the other cluster has no mirror %s, so it does not know where the logs part; delete the topics here, and create a new mirror", c.link.Name)
	case err != nil || len(found) != 1:
		c.problem("", "failed to ask the other cluster for its mirror: %v", err)
	case found[0].SourceClusterID != c.service.Image().ClusterID:
		c.problem("", "the mirror %s of the other cluster has not copied this one", c.link.Name)
	default:
		return found[0]
	}
	return theirs
}

func (c *command) planHandovers(theirs mirrors.Mirror, found *survey) (handovers []link.Handover) {
	im := c.service.Image()
	described := map[string]link.SourceTopic{}
	for _, t := range found.topics {
		described[t.Name] = t
	}
	seen := map[string]bool{}
	for _, t := range theirs.Topics {
		local := im.Topic(t.Name)
		if seen[t.Name] || !c.Topics.Matches(t.Name) || local == nil || local.Config.Mirror == c.link.Name {
			continue // a topic that was deleted here is copied like a new one
		}
		seen[t.Name] = true
		h, err := handoverOf(theirs, t, described[t.Name])
		if err == nil {
			err = c.link.CheckHandover(im, h)
		}
		switch {
		case t.State != mirrors.Promoted:
			c.warn(t.Name, "the other cluster has not promoted the topic, so it stays as it is")
		case err != nil:
			c.problem(t.Name, "%v", err)
		default:
			handovers = append(handovers, h)
		}
	}
	c.Problems = addNotes(c.Problems, slices.DeleteFunc(found.Problems, func(n mirrors.Note) bool { return !seen[n.Topic] })...)
	return handovers
}

// maxHandoverEpochs is well above what a leader keeps.
const maxHandoverEpochs = 64

// handoverOf checks what the other cluster has said about a topic.
func handoverOf(theirs mirrors.Mirror, t mirrors.Topic, described link.SourceTopic) (link.Handover, error) {
	h := link.Handover{Topic: described, LocalID: t.SourceID, PromotedMs: t.PromotedMs, Origin: fmt.Sprintf("%.22s/%d", source.Quote(theirs.ID), t.PromotedMs)}
	if described.Name == "" {
		return h, errors.New("the other cluster does not describe the topic")
	}
	for i, p := range t.Partitions {
		var end mirrors.Promotion // a partition that was added after the promotion has none
		if p.Promotion != nil {
			end = mirrors.Promotion{Start: p.Promotion.Start, End: p.Promotion.End, Epochs: p.Promotion.Epochs}
			end.Aborted = p.Promotion.Aborted[:min(len(p.Promotion.Aborted), 1)]
		}
		if int(p.Index) != i || end.End < 0 || len(end.Epochs) > maxHandoverEpochs ||
			slices.ContainsFunc(end.Epochs, func(e mirrors.Epoch) bool { return e.Start < 0 }) {
			return h, source.ErrMalformed
		}
		h.Partitions = append(h.Partitions, end)
	}
	return h, nil
}

// countCuts lists the topics with the offsets that they have beyond the other cluster's copy.
func (c *command) countCuts(handovers []link.Handover) {
	im := c.service.Image()
	var topics []*meta.Topic
	for _, h := range handovers {
		if t := im.Topic(h.Topic.Name); t != nil {
			topics = append(topics, t)
		}
	}
	ends := c.localEnds(topics)
	for _, h := range handovers {
		planned := mirrors.PlannedTopic{Name: h.Topic.Name, Partitions: len(ends[h.Topic.Name])}
		for i, end := range ends[h.Topic.Name] {
			if end < 0 {
				planned.Records = -1
				break
			}
			if i < len(h.Partitions) {
				end -= h.Partitions[i].End
			}
			planned.Records += max(end, 0)
		}
		c.outcome.Topics = append(c.outcome.Topics, planned)
	}
}

// localEnds returns the high watermarks of this cluster's topics.
func (c *command) localEnds(topics []*meta.Topic) source.Offsets {
	ends, requests := source.Offsets{}, map[int32]*kmsg.ListOffsetsRequest{}
	for _, t := range topics {
		ends[t.Name] = slices.Repeat([]int64{-1}, len(t.Partitions))
		for i, p := range t.Partitions {
			if requests[p.Leader] == nil {
				requests[p.Leader] = &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1}
			}
			asked := []kmsg.ListOffsetsRequestTopicPartition{source.HighWatermark.Of(int32(i), -1)}
			requests[p.Leader].Topics = append(requests[p.Leader].Topics, kmsg.ListOffsetsRequestTopic{Topic: t.Name, Partitions: asked})
		}
	}
	delete(requests, -1)
	for broker, req := range requests {
		resp, err := wait.Result(c.ctx, func(done func(kmsg.Response, error)) { c.service.Call(broker, req, done) })
		if err == nil {
			_ = ends.Add(resp.(*kmsg.ListOffsetsResponse)) // the missing ones make a count unknown
		}
	}
	return ends
}
