package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/mirror/rights"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
	"millrace/net/wait"
)

// failback makes this cluster a copy of the one that has promoted its topics. That one's mirror has the same name, and knows where
// the two logs of each partition part.
func (c *command) failback() error {
	old := c.link
	if c.Settings.ConfigFile == "" && slices.ContainsFunc(c.Settings.Source, func(a string) bool { return slices.Contains(old.Settings.Source, a) }) {
		c.Settings.ConfigFile = old.Settings.ConfigFile
	}
	src, err := c.connect()
	if src == nil {
		return err
	}
	defer src.Close()
	theirs := c.askPromoted(src, old.SourceClusterID == c.link.SourceClusterID)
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
	switch {
	case len(handovers) > 0 || c.blocked():
	case slices.ContainsFunc(old.TopicsIn(c.service.Image(), link.Copying), func(t link.Topic) bool { return t.Origin != "" }):
		c.problem("", "the failback has been done already; follow it with `millrace mirror status %s`", c.link.Name)
	default:
		c.problem("", "the other cluster has promoted no topic of %s that remains to be failed back; run `millrace mirror failover` there first", c.link.Name)
	}
	c.noteUncopied(found.metadata, theirs)
	c.askRetained(src, found.metadata, handovers)
	c.countCuts(handovers)
	found.topics = slices.DeleteFunc(found.topics, func(t link.SourceTopic) bool { return !c.link.Settings.Topics.Matches(t.Name) })
	c.noteDifferences(src, found)
	c.inspectOthers(src, found)
	c.probeFromAllBrokers()
	return c.commitFailback(src, handovers, cmp.Or(old.ID, c.link.ID), theirs.Exact)
}

// commitFailback is given the ID that the link will have. The controller keeps that of an existing one.
func (c *command) commitFailback(src *source.Cluster, handovers []link.Handover, id string, exact mirrors.Exact) error {
	im, next := c.service.Image(), c.link
	next.ID = id
	topics := topicNames(c.link.TopicsIn(im, link.Copying))
	for _, h := range handovers {
		topics = append(topics, h.Topic.Name)
	}
	slices.Sort(topics)
	adopted := rights.Adopt(c.ctx, src, next, im, topics, exact)
	c.add(notes{Warnings: adopted.Warnings})
	err := c.commit(link.Change{Create: &link.Creation{Link: c.link, Handovers: handovers}})
	if err == nil && !c.blocked() && !c.DryRun {
		var n notes // the status names what a failure has left
		c.service.storeRights(c.ctx, next, adopted, &n)
		c.Warnings = addNotes(c.Warnings, n.Problems...)
	}
	return err
}

func (c *command) askPromoted(src *source.Cluster, hasCopiedIt bool) (theirs mirrors.Mirror) {
	found, err := askMirrors(c.ctx, src, c.link.Name, mirrors.Query{Detail: mirrors.WithPartitions, Topics: c.Topics})
	switch {
	case !c.link.SourceIsMillrace:
		c.problem("", "the source is not Millrace; a failback runs on the old cluster, with --source naming the one that has taken over")
	case errors.Is(err, kerr.ResourceNotFound) && hasCopiedIt:
		c.problem("", "the mirror %s is on this cluster, which has taken over; run the failback on the old cluster, with --source naming this one", c.link.Name)
	case errors.Is(err, kerr.ResourceNotFound):
		c.problem("", "the other cluster has no mirror %s; check the name with `millrace mirror list` there, and that this is the old cluster. "+
			"If that mirror was deleted, nothing knows where the logs part, and only a new mirror on an empty cluster can copy them", c.link.Name)
	case errors.Is(err, source.ErrTooLarge):
		c.problem("", "the mirror has too many partitions for one failback; run it in parts, with --topics")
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
		if seen[t.Name] || !c.Topics.Matches(t.Name) || local == nil || local.Config.CopiedBy == c.link.Name {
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
		if n := int(h.Topic.Partitions); err == nil && len(local.Partitions) > n {
			c.warn(t.Name, "the other cluster has only %d of the %d partitions, so keys belong to other partitions here; add the others there", n, len(local.Partitions))
		}
	}
	c.Problems = addNotes(c.Problems, slices.DeleteFunc(found.Problems, func(n mirrors.Note) bool { return !seen[n.Topic] })...)
	return handovers
}

// noteUncopied names the local topics that the failover has missed altogether.
func (c *command) noteUncopied(metadata *source.Metadata, theirs mirrors.Mirror) {
	copied := map[string]bool{}
	for _, t := range theirs.Topics {
		copied[t.Name] = true
	}
	for _, t := range c.service.Image().Topics() {
		switch {
		case t.Internal || t.IsView() || t.Config.CopiedBy != "" || copied[t.Name] || !c.link.Settings.Topics.Matches(t.Name) ||
			!c.Topics.Matches(t.Name):
		case metadata.Topics[t.Name] == nil:
			c.warn(t.Name, "the other cluster does not have the topic, so it stays as it is; move its records with a consumer if you need them there")
		default:
			c.warn(t.Name, "each cluster has a topic of its own with this name; the other's is not copied until you delete this one")
		}
	}
}

// originOf identifies a promotion, given the ID of its link.
func originOf(linkID string, promotedMs int64) string {
	return fmt.Sprintf("%.22s/%d", source.Quote(linkID), promotedMs)
}

// askRetained sets Handover.Retained. The log start offset would not do: two logs with the same retention begin at different
// offsets, because their segments differ.
func (c *command) askRetained(src *source.Cluster, metadata *source.Metadata, handovers []link.Handover) {
	var topics []*source.Topic
	sinceMs := map[string]int64{}
	for _, h := range handovers {
		topics = append(topics, metadata.Topics[h.Topic.Name])
		if cfg, err := c.service.Image().Config.ResolveTopic(h.Topic.Configs); err == nil && cfg.Delete && cfg.RetentionMs >= 0 {
			sinceMs[h.Topic.Name] = c.service.NowMs() - cfg.RetentionMs
		}
	}
	retained, err := src.OffsetsSince(c.ctx, topics, sinceMs)
	if err != nil {
		c.problem("", "failed to ask the source for its offsets: %v", err)
	}
	for i := range handovers {
		handovers[i].Retained = retained[handovers[i].Topic.Name]
	}
}

// maxHandoverEpochs is well above what a leader keeps.
const maxHandoverEpochs = 64

// handoverOf checks what the other cluster has said about a topic.
func handoverOf(theirs mirrors.Mirror, t mirrors.Topic, described link.SourceTopic) (link.Handover, error) {
	h := link.Handover{Topic: described, LocalID: t.SourceID, PromotedMs: t.PromotedMs, Origin: originOf(theirs.ID, t.PromotedMs)}
	if described.Name == "" {
		return h, errors.New("the other cluster does not describe the topic")
	}
	for i, p := range t.Partitions {
		var end mirrors.Promotion // a partition that was added after the promotion has none
		if p.Promotion != nil {
			end = mirrors.Promotion{Start: p.Promotion.Start, End: p.Promotion.End, LastCRC: p.Promotion.LastCRC, Epochs: p.Promotion.Epochs}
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
	starts, ends := c.localOffsets(topics, source.LogStart), c.localOffsets(topics, source.HighWatermark)
	for _, h := range handovers {
		name, local := h.Topic.Name, im.Topic(h.Topic.Name)
		var copied []int64
		inFull := false // the leaders decide that, in saveCut
		for i, p := range h.Partitions {
			copied, inFull = append(copied, p.End), inFull || i < len(h.Retained) && starts.Of(name, int32(i)) > h.Retained[i]
		}
		planned := mirrors.PlannedTopic{Name: name, Partitions: len(ends[name]), Records: countOffsets(copied, ends[name])}
		if inFull || planned.Records != 0 && local != nil &&
			(local.Config.Compact || local.Config.DefersRecords || local.Config.RemoteStorage) {
			c.warn(name, "the topic may have to be copied in full, and is incomplete here until then")
		}
		c.outcome.Topics = append(c.outcome.Topics, planned)
	}
}

// localOffsets is source.Cluster.Offsets for this cluster's topics.
func (c *command) localOffsets(topics []*meta.Topic, bound source.Bound) source.Offsets {
	found, requests := source.Offsets{}, map[int32]*kmsg.ListOffsetsRequest{}
	for _, t := range topics {
		found[t.Name] = slices.Repeat([]int64{-1}, len(t.Partitions))
		for i, p := range t.Partitions {
			if requests[p.Leader] == nil {
				requests[p.Leader] = &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1}
			}
			asked := []kmsg.ListOffsetsRequestTopicPartition{bound.Of(int32(i), -1)}
			requests[p.Leader].Topics = append(requests[p.Leader].Topics, kmsg.ListOffsetsRequestTopic{Topic: t.Name, Partitions: asked})
		}
	}
	delete(requests, -1)
	for broker, req := range requests {
		resp, err := wait.Result(c.ctx, func(done func(kmsg.Response, error)) { c.service.Call(broker, req, done) })
		if err == nil {
			_ = found.Add(resp.(*kmsg.ListOffsetsResponse)) // the missing ones make a count unknown
		}
	}
	return found
}
