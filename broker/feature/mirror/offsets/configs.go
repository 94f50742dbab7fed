package offsets

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/group"
	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
)

const (
	// configsInterval is how often periodic rounds compare the configs while no group is added.
	configsInterval = 5 * time.Second
	// maxConfigBytes bounds the overrides of one group.
	maxConfigBytes = 16 << 10
	// configsPerChange keeps a commit short.
	configsPerChange = 50
)

// copyConfigs copies the configs of the groups that have a position in the topics, or that the topics name.
func (a *attempt) copyConfigs() {
	if a.Mode == Periodic && time.Since(a.configsAt) < configsInterval && a.configsCount == len(a.found) {
		a.notes = a.configs
		return
	}
	b := &attempt{Copier: a.Copier, Round: a.Round, ctx: a.ctx, im: a.opts.Image(), topics: a.topics, lines: map[line][]string{}}
	b.compareConfigs(a.consumers())
	a.configs, a.configsAt, a.configsCount = b.report(), time.Now(), len(a.found)
	a.configs.Problems, a.configs.Warnings = slices.Clip(a.configs.Problems), slices.Clip(a.configs.Warnings)
	a.notes, a.mayPass = a.configs, a.mayPass || b.mayPass
}

// consumers returns the groups whose configs belong to the mirror. A group that a topic names counts as a share group.
func (a *attempt) consumers() map[string]foundGroup {
	all := maps.Clone(a.found)
	for _, name := range slices.Sorted(maps.Keys(a.Limits)) {
		if a.topics[name] == nil {
			continue
		}
		for _, id := range a.topics[name].local.Config.ConsumedGroups {
			if _, found := all[id]; !found && a.Link.Settings.Groups.Matches(id) {
				all[id] = foundGroup{sourceGroup: sourceGroup{id: id, share: true}, topic: name}
			}
		}
	}
	maps.DeleteFunc(all, func(id string, _ foundGroup) bool { return id == "" || !utf8.ValidString(id) }) // these cannot have configs
	return all
}

func (a *attempt) compareConfigs(groups map[string]foundGroup) {
	for chunk := range slices.Chunk(a.listConfigured(groups), configsPerChange) {
		var changes []link.GroupConfigs
		for id, overrides := range a.describeConfigs(chunk) {
			c := link.GroupConfigs{Group: id, Configs: overrides, Topic: groups[id].topic}
			if t := a.topics[c.Topic]; t != nil {
				c.Topic = a.im.Source(t.local).Name
			}
			switch {
			case a.Mode == Inspect || maps.Equal(overrides, link.GroupOverrides(a.im, id)):
			case a.Link.MayConfigure(a.im, c):
				changes = append(changes, c)
			default:
				a.warn("groups were given other configs here, and keep them", id)
			}
		}
		if len(changes) > 0 {
			a.storeConfigs(changes)
		}
	}
}

// listConfigured returns the groups that have overrides on either side. If the source does not tell, it returns the share groups,
// so that a source without any needs no right to describe the configs of groups.
func (a *attempt) listConfigured(groups map[string]foundGroup) (ids []string) {
	if len(groups) == 0 {
		return nil
	}
	req := &kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}}
	resp, err := source.Do[*kmsg.ListConfigResourcesResponse](a.ctx, a.Source, source.AnyBroker, req)
	if err == nil {
		err = source.CodeError(resp.ErrorCode)
	}
	configured := map[string]bool{}
	switch {
	case err == nil:
		for _, r := range resp.ConfigResources {
			configured[r.Name] = true
		}
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		a.warn("only the configs of share groups are copied; for those of other groups, allow the mirror's user DescribeConfigs on the cluster")
	case !errors.Is(err, source.ErrUnsupported) && !errors.Is(err, kerr.UnsupportedVersion):
		a.failed("list the source's group configs", err)
		return nil
	}
	for id, g := range groups {
		if err != nil && g.share || err == nil && (configured[id] || len(link.GroupOverrides(a.im, id)) > 0) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// describeConfigs returns the overrides of the groups that the source has described.
func (a *attempt) describeConfigs(ids []string) map[string]map[string]string {
	req := source.NewDescribeConfigs(kmsg.ConfigResourceTypeGroupConfig, ids)
	resp, err := source.Do[*kmsg.DescribeConfigsResponse](a.ctx, a.Source, source.AnyBroker, req)
	if err != nil {
		a.failed("read group configs on the source", err, ids...)
		return nil
	}
	all := map[string]map[string]string{}
	for _, id := range ids {
		i := slices.IndexFunc(resp.Resources, func(r kmsg.DescribeConfigsResponseResource) bool { return r.ResourceName == id })
		switch {
		case i < 0:
			a.failed("read group configs on the source", source.ErrMalformed, id)
		case resp.Resources[i].ErrorCode == kerr.GroupAuthorizationFailed.Code:
			a.problem("the source denies access to the configs of groups; allow the mirror's user DescribeConfigs on them, or exclude them", id)
		case resp.Resources[i].ErrorCode != 0:
			a.failed("read group configs on the source", source.CodeError(resp.Resources[i].ErrorCode), id)
		default:
			if overrides, ok := a.overridesOf(id, resp.Resources[i].Configs); ok {
				all[id] = overrides
			}
		}
	}
	return all
}

func (a *attempt) overridesOf(id string, entries []kmsg.DescribeConfigsResponseResourceConfig) (_ map[string]string, ok bool) {
	overrides, size := map[string]string{}, 0
	for _, e := range entries {
		switch {
		case e.Value == nil || e.Source != kmsg.ConfigSourceGroupConfig:
		case a.opts.Image().Config.Table().GroupOption(e.Name) == nil:
			a.warn(fmt.Sprintf("the group config %s is not copied, because Millrace does not have it", source.Quote(e.Name)), id)
		default:
			overrides[e.Name] = strings.ToValidUTF8(*e.Value, "?")
			size += len(*e.Value)
		}
	}
	if size > maxConfigBytes {
		a.problem(fmt.Sprintf("the configs of groups have more than %d bytes; exclude the groups", maxConfigBytes), id)
	}
	return overrides, size <= maxConfigBytes
}

// storeConfigs leaves out the groups that are in use here. The source can claim that any group consumes its topics.
func (a *attempt) storeConfigs(changes []link.GroupConfigs) {
	var ids []string
	for _, c := range changes {
		ids = append(ids, c.Group)
	}
	local, err := a.list(ids)
	if err != nil {
		a.failed("list this cluster's groups", err)
		return
	}
	named := map[string]bool{}
	for _, t := range a.im.Topics() {
		if len(t.Config.ConsumedGroups) > 0 && a.isLocal(t) {
			for _, id := range t.Config.ConsumedGroups {
				named[id] = true
			}
		}
	}
	var change link.Change
	for _, c := range changes {
		consumesLocal := func(p group.StoredPosition) bool { return a.isLocal(a.im.TopicByID(p.Topic)) }
		if g := local[c.Group]; named[c.Group] || g.HasMembers || slices.ContainsFunc(g.Positions, consumesLocal) {
			a.warn("the source's configs are not copied to groups that have members here or consume other topics", c.Group)
		} else {
			change.Groups = append(change.Groups, c)
		}
	}
	if len(change.Groups) == 0 {
		return
	}
	result, err := a.opts.Change(a.ctx, a.Link, change)
	if err != nil {
		a.failed("store group configs", err)
	}
	a.notes.Problems = append(a.notes.Problems, result.Refused[:min(len(result.Refused), max(maxLines-len(a.notes.Problems), 0))]...)
}

// isLocal reports whether a topic is not one that the mirror copies at present. t may be nil.
func (a *attempt) isLocal(t *meta.Topic) bool {
	return t == nil || a.im.Source(t).Config.CopiedBy != a.Link.Name
}
