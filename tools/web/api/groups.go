package api

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/client/admin"
	"millrace/tools/client/records"
)

type groupSummary struct {
	admin.ListedGroup
	Error *problem `json:"error,omitempty"` // why the other fields are incomplete
}

type groupList struct {
	Groups []groupSummary `json:"groups"`
	Next   string         `json:"next,omitempty"`
}

func (a *api) listGroups(r *request) (any, error) {
	listing := r.listing()
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	listed, err := admin.ListGroups(r.ctx, client)
	if err != nil {
		return nil, fmt.Errorf("list the groups: %w", err)
	}
	listed, next := page(listing, listed, func(g admin.ListedGroup) string { return g.Name })
	list := groupList{Groups: []groupSummary{}, Next: next}
	if err := admin.AddDetails(r.ctx, client, listed); err != nil {
		return nil, err
	}
	for _, g := range listed {
		if g.Err != kerr.GroupIDNotFound && !errors.Is(g.Err, kerr.GroupAuthorizationFailed) { // Describe on the cluster lists all names
			g.Members, g.Topics = max(g.Members, 0), nil
			summary := groupSummary{ListedGroup: g}
			if g.Err != nil {
				summary.Error = problemOf(g.Err)
			}
			list.Groups = append(list.Groups, summary)
		}
	}
	return list, nil
}

func (a *api) group(r *request) (any, error) {
	name := r.name("group")
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	g, exists, err := admin.FindGroup(r.ctx, client, name)
	if err == nil && !exists {
		err = kerr.GroupIDNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("describe group %s: %w", name, err)
	}
	admin.AddTiming(r.ctx, client, slices.Values([]*admin.Group{g}))
	g.Members, g.Partitions = pageOf(&r.parameters, g.Members), pageOf(&r.parameters, g.Partitions)
	return g, r.invalid
}

// commit stores the offsets of a cursor for a group that has no members.
func (a *api) commit(r *request) (any, error) {
	var body struct {
		Topic  string `json:"topic"`
		Cursor string `json:"cursor"`
	}
	a.readDocument(r, &body)
	group, topic := r.name("group"), r.checkText("topic", body.Topic)
	client, err := r.ownClient()
	if err != nil {
		return nil, err
	}
	t, err := records.LookUp(r.ctx, client, topic, 0)
	if err != nil {
		return nil, err
	}
	cursor, err := records.ParseCursor(body.Cursor, t)
	if err != nil {
		return nil, err
	}
	var offsets kadm.Offsets
	for partition, offset := range cursor.Next {
		offsets.AddOffset(topic, partition, offset, -1)
	}
	err = records.Retry(r.ctx, func() error { return (&admin.Group{Group: group}).SetOffsets(r.ctx, client, offsets) })
	if errors.Is(err, kerr.UnknownMemberID) {
		return nil, admin.WithMessage(err, "group "+group+" has members, which commit its offsets themselves")
	} else if err != nil {
		return nil, fmt.Errorf("commit the offsets of group %s: %w", group, err)
	}
	return r.noContent(nil)
}
