package queues

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/records"
)

// maxMetadataBytes is the default of offset.metadata.max.bytes.
const maxMetadataBytes = 4096

// RedriveGroup returns the name of the group, and of the transactional ID, that keeps the progress in a dead-letter topic.
func RedriveGroup(topic string) string { return "millrace-redrive." + topic }

// progress says which dead letters of one partition are finished.
type progress struct {
	next     int64 // all below it
	selected []selectedProgress
}

// selectedProgress says that the dead letters of a selection are finished below an offset.
type selectedProgress struct {
	Source
	Next int64 `json:"next"`
}

func (p progress) finished(s Source, offset int64) bool { return offset < p.start(s) }

// start returns the offset below which all dead letters of a selection are finished.
func (p progress) start(selection Source) int64 {
	next := p.next
	for _, s := range p.selected {
		if s.includes(selection) {
			next = max(next, s.Next)
		}
	}
	return next
}

// advance returns the progress once the dead letters of a selection are finished below next.
func (p progress) advance(selection Source, next int64) progress {
	if next <= p.start(selection) {
		return p
	}
	p.selected = slices.DeleteFunc(slices.Clone(p.selected), func(s selectedProgress) bool { return selection.includes(s.Source) && s.Next <= next })
	if selection == (Source{}) {
		p.next = next
	} else {
		p.selected = append(p.selected, selectedProgress{selection, next})
	}
	return p
}

func (p progress) metadata() string {
	if len(p.selected) == 0 {
		return ""
	}
	text, _ := json.Marshal(p.selected) // cannot fail for strings and numbers
	return string(text)
}

// readProgress waits for the open transactions that have offsets of the group.
func readProgress(ctx context.Context, client *kgo.Client, topic string) (map[int32]progress, error) {
	var fetched kadm.OffsetResponses
	err := records.Retry(ctx, func() (err error) {
		fetched, err = kadm.NewClient(client).FetchOffsets(kadm.RequireStable(ctx), RedriveGroup(topic))
		return cmp.Or(err, fetched.Error())
	})
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("read the offsets of group %s: %w", RedriveGroup(topic), err)
	}
	all := map[int32]progress{}
	for partition, o := range fetched[topic] {
		p := progress{next: max(o.At, 0)}
		if json.Unmarshal([]byte(o.Metadata), &p.selected) != nil { // another tool has moved the offset
			p.selected = nil
		}
		all[partition] = p
	}
	return all, nil
}
