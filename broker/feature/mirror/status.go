package mirror

import (
	"slices"
	"strings"
	"time"

	"millrace/broker/base/cost"
	"millrace/broker/base/extension"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/meta"
)

func (s *Service) answerStatus(r *extension.Request, q mirrors.Query) ([]mirrors.Mirror, error) {
	if r.Name == "" && q.Detail >= mirrors.WithPartitions {
		return nil, invalid("partitions can be listed for only one mirror at a time")
	}
	if len(strings.Join(slices.Concat(q.Topics.Include, q.Topics.Exclude), ",")) > mirrors.MaxQueryFilterBytes {
		q.Topics = mirrors.Filter{}
	}
	const partitionBytes = 2 << 10 // with the report of its leader, and two copies of its JSON
	if q.Detail >= mirrors.WithTopics && !cost.TicketOf(r.Context()).Expect(s.Image().PartitionCount*partitionBytes) {
		return nil, extension.ErrBusy
	}
	if err := r.AwaitTurn(r.Context(), s.queries); err != nil {
		return nil, err
	}
	answer := []mirrors.Mirror{}
	for _, l := range link.All(s.Image()) {
		if r.Name != "" && r.Name != l.Name {
			continue
		}
		g := &gathered{}
		if q.Detail > mirrors.OnlySettings {
			g = s.gather(r.Context(), l.Name)
		}
		visible := func(topic string) bool { return q.Topics.Matches(topic) && s.opts.MayDescribe(r.Client, topic) }
		answer = append(answer, describeMirror(s.Image(), l, g, q.Detail, visible))
	}
	if r.Name != "" && len(answer) == 0 {
		return nil, link.NotFound(r.Name)
	}
	return answer, nil
}

// attention orders the states of partitions by how much they need an operator.
var attention = []mirrors.State{mirrors.Promoted, mirrors.Copying, mirrors.Paused, mirrors.Cutting, mirrors.Promoting, mirrors.Failing, mirrors.Stopped}

// maxReasons bounds the stopped and failing partitions that a description WithTopics lists.
const maxReasons = 1000

// maxAborts bounds the aborted transactions that a description lists, because producers choose their number.
const maxAborts = 1000

// limitAborts returns the room that is left. Each partition keeps its first aborted transaction, which a failback needs.
func limitAborts(partitions []mirrors.Partition, room int) int {
	for i, p := range partitions {
		if p.Promotion != nil {
			end := *p.Promotion
			end.Aborted = end.Aborted[:min(len(end.Aborted), max(room, 1))]
			partitions[i].Promotion, room = &end, room-len(end.Aborted)
		}
	}
	return room
}

func describeMirror(im *meta.Image, l link.Link, g *gathered, detail mirrors.Detail, visible func(topic string) bool) mirrors.Mirror {
	m := mirrors.Mirror{
		Name: l.Name, ID: l.ID, Settings: l.Settings, State: mirrorState(im, l), CreatedMs: l.CreatedMs,
		SourceClusterID: l.SourceClusterID, SourceIsMillrace: l.SourceIsMillrace, Upstream: l.Upstream, Exact: l.Exact,
	}
	if detail == mirrors.OnlySettings {
		return m
	}
	var n notes
	m.Counts, m.Others = map[mirrors.State]int{}, g.Others
	reasons, aborts := maxReasons, maxAborts
	for _, own := range l.Topics(im) {
		if own.Local(im) == nil || !visible(own.Name) {
			continue
		}
		t := describeTopic(im, l, own, g)
		m.Progress.Add(t.Progress)
		for _, p := range t.Partitions {
			m.Counts[p.State]++
		}
		noteLeftBehind(&n, l, t)
		if own.Phase == link.Copying {
			n.add(notes{Warnings: unobservedGaps(im, l, []link.Topic{own})})
		}
		if own.Phase == link.Promoted && own.Local(im).Config.ReadOnly {
			n.warn(t.Name, "%s", takenOver)
		}
		if detail == mirrors.WithTopics {
			t.Partitions = slices.DeleteFunc(t.Partitions, func(p mirrors.Partition) bool { return p.Reason == "" })
			t.Partitions = t.Partitions[:min(len(t.Partitions), reasons)]
			reasons -= len(t.Partitions)
		}
		if detail >= mirrors.WithTopics {
			aborts = limitAborts(t.Partitions, aborts)
			m.Topics = append(m.Topics, t)
		}
	}
	n.add(g.notes)
	hidden := func(x mirrors.Note) bool { return x.Topic != "" && !visible(x.Topic) }
	m.Problems, m.Warnings = slices.DeleteFunc(n.Problems, hidden), slices.DeleteFunc(n.Warnings, hidden)
	m.Progress.BytesPerSecond, m.Progress.RemainingMs = g.bytesPerSecond, remainingMs(m.Progress, g.catchUpPerSecond)
	return m
}

func noteLeftBehind(n *notes, l link.Link, t mirrors.Topic) {
	switch {
	case t.LeftBehind == 0:
	case t.Failover && l.SourceIsMillrace:
		n.warn(t.Name, "the failover has left %s on the source; a failback saves them", condition.Plural(t.LeftBehind, "record"))
	case t.Failover:
		n.warn(t.Name, "the failover has left %s on the source", condition.Plural(t.LeftBehind, "record"))
	default:
		n.problem(t.Name, "the source has received %s since the promotion; move the producers, and copy the records with a consumer",
			condition.Plural(t.LeftBehind, "record"))
	}
}

// unobservedGaps returns a note for each topic that has a partition with link.Partition.UnobservedMs.
func unobservedGaps(im *meta.Image, l link.Link, topics []link.Topic) []mirrors.Note {
	var n notes
	for _, t := range topics {
		for i := 0; t.Local(im) != nil && i < len(t.Local(im).Partitions); i++ {
			if ms := l.Partition(im, t.Name, int32(i)).UnobservedMs; ms != 0 {
				n.problem(t.Name, "the source has compacted records that were not copied yet while it was out of contact, from about %s; "+
					"if delete.retention.ms was not lowered then, run `millrace mirror resume %s --topics %s --skip-deleted`, and otherwise "+
					"delete the copy, which may lack tombstones", time.UnixMilli(ms).UTC().Format(time.RFC3339), l.Name, t.Name)
				break
			}
		}
	}
	return n.Problems
}

// caughtUpMs is the lag up to which a mirror has nothing left to wait for.
const caughtUpMs = 2000

func remainingMs(p mirrors.Progress, catchUpPerSecond int64) int64 {
	switch {
	case p.LagRecords == 0 || p.LagMs < caughtUpMs && catchUpPerSecond <= 0:
		return 0
	case catchUpPerSecond <= 0:
		return -1
	}
	return p.LagRecords * 1000 / catchUpPerSecond
}

func mirrorState(im *meta.Image, l link.Link) mirrors.State {
	switch {
	case l.Mode == link.Running:
		return mirrors.Copying
	case l.Mode == link.Paused:
		return mirrors.Paused
	case len(l.TopicsIn(im, link.Promoting)) > 0:
		return mirrors.Promoting
	}
	return mirrors.Promoted
}

// describeTopic describes a topic that exists, with all its partitions.
func describeTopic(im *meta.Image, l link.Link, own link.Topic, g *gathered) mirrors.Topic {
	local := own.Local(im)
	t := mirrors.Topic{
		Name: own.Name, SourceID: own.SourceID, State: mirrors.Promoted, PartitionCount: len(local.Partitions),
		PromotedMs: own.PromotedMs, Failover: own.Failover, Origin: own.Origin,
	}
	for i := range int32(len(local.Partitions)) {
		p := describePartition(im, l, own, i, g)
		t.Progress.Add(p.Progress)
		if slices.Index(attention, p.State) > slices.Index(attention, t.State) {
			t.State = p.State
		}
		if p.Promotion != nil && !g.FailedBack[own.Name] {
			t.LeftBehind += max(p.SourceEnd-p.Promotion.End, 0)
		}
		if p.Cut != nil && p.Cut.Saved > 0 {
			t.CutTopic = own.CutTopic
		}
		t.Partitions = append(t.Partitions, p)
	}
	return t
}

func describePartition(im *meta.Image, l link.Link, own link.Topic, index int32, g *gathered) mirrors.Partition {
	state := l.Partition(im, own.Name, index)
	led, known := g.partitions[meta.TopicPartition{Topic: own.Name, Partition: index}]
	if !known {
		led.SourceEnd = -1
	}
	led.SourceEnd = max(led.SourceEnd, g.Ends.Of(own.Name, index))
	p := mirrors.Partition{
		Index: index, State: led.State, Reason: led.Reason, Offset: led.HighWatermark, SourceEnd: led.SourceEnd,
		Skipped: state.Skipped, Promotion: state.Promotion, Cut: state.Cut,
	}
	if state.Promotion != nil {
		p.Offset, p.SourceEnd = state.Promotion.End, max(p.SourceEnd, state.Promotion.SourceEnd)
	} else if known && own.Phase == link.Copying {
		p.Progress = mirrors.Progress{Records: max(led.HighWatermark-led.Start, 0), LagRecords: led.LagRecords(), LagMs: led.LagMs}
	}
	switch {
	case own.Phase == link.Promoted:
		p.State, p.Reason = mirrors.Promoted, ""
	case state.Stop != "" && own.Phase == link.Copying:
		p.State, p.Reason = mirrors.Stopped, state.Stop
	case own.Local(im).Partitions[index].Leader < 0:
		p.State, p.Reason = mirrors.Failing, "the partition has no leader here; see `millrace cluster status`"
	case !known && slices.Contains(g.silent, own.Local(im).Partitions[index].Leader):
		p.State, p.Reason = mirrors.Failing, "its leader here does not answer, so the lag is unknown; see `millrace cluster status`"
	case p.State == mirrors.Failing || p.State == mirrors.Stopped && own.Phase == link.Copying:
	case own.Phase == link.Promoting:
		p.State, p.Reason = mirrors.Promoting, ""
	case state.Step != link.Copy:
		p.State = mirrors.Cutting
	case l.Mode == link.Paused:
		p.State = mirrors.Paused
	default:
		p.State = mirrors.Copying
	}
	return p
}
