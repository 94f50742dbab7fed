package mirror

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/mirror/offsets"
	"millrace/broker/feature/mirror/rights"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
	"millrace/net/wire"
)

func (c *command) create() error {
	if c.link.ID != "" {
		return &wire.Error{Code: kerr.DuplicateResource, Message: "the mirror " + c.link.Name + " already exists"}
	}
	src, err := c.connect()
	if src == nil {
		return err
	}
	defer src.Close()
	c.checkLoop(src)
	if c.blocked() {
		return nil
	}
	found, err := surveySource(c.ctx, src, c.link, mirrors.Filter{}, c.service.Image())
	if err != nil {
		c.unreachable(err)
		return nil
	}
	found.compare(c.link, c.service.Image())
	c.add(found.notes)
	if len(found.topics) == 0 && !c.blocked() {
		c.warn("", "the source has no topic that matches and that the mirror's user may describe; later ones will be copied")
	}
	c.checkSchemas(found)
	c.noteDifferences(src, found)
	c.measure(src, found)
	c.inspectOthers(src, found)
	c.probeFromAllBrokers()
	err = c.commit(link.Change{Create: &link.Creation{Link: c.link}})
	if err != nil || c.blocked() || c.DryRun {
		return err
	}
	// The supervisor would do this too, but the topics should exist when the command returns.
	found.notes = notes{}
	if err := c.service.followTopics(c.ctx, c.link, found); err != nil {
		c.warn("", "the topics have not been created yet: %v", err)
	}
	c.Warnings = addNotes(c.Warnings, found.Problems...)
	return nil
}

// connect makes c.link a new link with the command's settings, and returns its source. That is nil after an error or an obstacle.
func (c *command) connect() (*source.Cluster, error) {
	if err := link.CheckSettings(c.link.Name, c.Settings); err != nil {
		return nil, err
	}
	c.link = link.Link{Name: c.link.Name, ID: meta.NewID().String(), Settings: c.Settings, Mode: link.Running}
	src := source.New(settingsOf(c.link), c.service.opts.Memory)
	_, err := src.Metadata(c.ctx, []string{})
	c.link.SourceClusterID, c.link.SourceIsMillrace = src.Identity()
	c.outcome.SourceClusterID, c.outcome.SourceIsMillrace = src.Identity()
	switch im := c.service.Image(); {
	case errors.Is(err, source.ErrCredentials):
		c.problem("", "node %d %v; every broker needs the file at that path", im.NodeID, err)
	case err != nil:
		c.unreachable(err)
	case c.link.SourceClusterID == im.ClusterID:
		c.problem("", "the source is this cluster itself, or has its ID %s; give the address of the other cluster", im.ClusterID)
	default:
		return src, nil
	}
	src.Close()
	return nil, nil
}

func (c *command) checkLoop(src *source.Cluster) {
	upstream, err := askUpstream(c.ctx, src)
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		c.problem("", "the source does not show its own mirrors; allow the mirror's user Describe on the cluster")
	case err != nil && !errors.Is(err, kerr.InvalidRequest): // a version without mirrors does not know the request
		c.problem("", "failed to ask the source for its own mirrors: %v", err)
	case slices.Contains(upstream, c.service.Image().ClusterID):
		c.problem("", "the source copies this cluster, directly or through others, so the mirror would close a loop; promote or delete that mirror first")
	}
	c.link.Upstream = upstream
}

// measure lists the topics with their sizes, as far as the source tells them.
func (c *command) measure(src *source.Cluster, found *survey) {
	var topics, tiered []*source.Topic
	for _, t := range found.topics {
		topics = append(topics, found.metadata.Topics[t.Name])
		if found.tiered[t.Name] {
			tiered = append(tiered, found.metadata.Topics[t.Name])
		}
	}
	starts, _ := src.Offsets(c.ctx, topics, source.LogStart) // the missing ones make a count unknown
	localStarts, _ := src.Offsets(c.ctx, tiered, source.LocalStart)
	ends, _ := src.Offsets(c.ctx, topics, source.HighWatermark)
	bytes := c.askSizes(src, topics)
	for _, t := range found.topics {
		planned := mirrors.PlannedTopic{Name: t.Name, Partitions: int(t.Partitions), Bytes: bytes[t.Name]}
		planned.Records = countOffsets(starts[t.Name], ends[t.Name])
		if local := countOffsets(localStarts[t.Name], ends[t.Name]); found.tiered[t.Name] && local != planned.Records {
			planned.Bytes = estimateBytes(planned.Bytes, local, planned.Records)
			c.warn(t.Name, "the records in the source's tiered storage are copied too; their size is estimated from those on its disks")
		}
		if strings.Contains(t.Configs["cleanup.policy"], "compact") && planned.Records > 0 {
			c.warn(t.Name, "the count of records includes those that compaction has removed")
		}
		c.outcome.Topics = append(c.outcome.Topics, planned)
	}
}

// countOffsets returns the offsets in the partitions of a topic, or -1 if one of the bounds is. A missing start counts as 0.
func countOffsets(starts, ends []int64) (n int64) {
	if slices.Contains(starts, -1) || slices.Contains(ends, -1) {
		return -1
	}
	for i, end := range ends {
		if i < len(starts) {
			end -= starts[i]
		}
		n += max(end, 0)
	}
	return n
}

// estimateBytes returns the size of all offsets, given that of some, or 0 if it is unknown.
func estimateBytes(bytes, some, all int64) int64 {
	if some <= 0 || all < 0 {
		return 0
	}
	return int64(min(float64(bytes)*float64(all)/float64(some), 1<<56))
}

// askSizes returns the bytes that the leaders of each topic hold.
func (c *command) askSizes(src *source.Cluster, topics []*source.Topic) map[string]int64 {
	var mu sync.Mutex
	bytes := map[string]int64{}
	err := source.EachBroker(source.ByLeader(topics), func(broker int32, led map[*source.Topic][]int32) error {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		for t, partitions := range led {
			req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: t.Name, Partitions: partitions})
		}
		resp, err := source.Do[*kmsg.DescribeLogDirsResponse](c.ctx, src, broker, req)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, dir := range resp.Dirs {
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					if !p.IsFuture {
						bytes[t.Topic] += min(max(p.Size, 0), 1<<48)
					}
				}
			}
		}
		return source.CodeError(resp.ErrorCode)
	})
	if err != nil {
		c.warn("", "the sizes of the topics are unknown: %v", err)
		return nil // those of some partitions would pass for the whole
	}
	return bytes
}

// inspectOthers counts the groups, ACLs and quotas, which also finds the rights that are missing for them.
func (c *command) inspectOthers(src *source.Cluster, found *survey) {
	limits := source.Offsets{}
	var names []string
	for _, t := range found.topics {
		names, limits[t.Name] = append(names, t.Name), make([]int64, t.Partitions)
	}
	round := offsets.Round{Link: c.link, Source: src, Mode: offsets.Inspect, Brokers: found.metadata.Brokers, Limits: limits}
	groups := c.service.newCopier().Copy(c.ctx, round)
	plan := rights.Compare(c.ctx, src, c.link, c.service.Image(), names)
	c.add(notes{groups.Problems, groups.Warnings})
	c.add(notes{Problems: plan.Problems})
	if c.Verb == mirrors.Create { // a failback has yet to adopt the rights that the warnings are about
		c.add(notes{Warnings: plan.Warnings})
	}
	if c.Verb == mirrors.Create && plan.ReachesLocalGroups {
		c.problem("", "this cluster has topics of its own, whose groups the source's ACLs could open or lock out; "+
			"name the source's groups with --groups, which may be '*', or use --no-acls")
	}
	c.outcome.Others = mirrors.Others{Groups: groups.Groups, ACLs: plan.ACLs, Quotas: plan.Quotas, Users: plan.Users}
}
