package queues

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/records"
)

// logVersion names the records to which offsets refer. After an unclean election, new dead letters get the offsets of lost ones.
type logVersion struct {
	Topic       uint32 `json:"id"` // a checksum of the topic ID, because a mirror copies the progress to a log with other epochs
	LeaderEpoch int32  `json:"epoch"`
}

func versionOf(t records.Topic, leaderEpoch int32) logVersion {
	return logVersion{crc32.ChecksumIEEE(t.ID[:]), leaderEpoch}
}

// leaderEpoch is committed with the progress. After an unclean election, the topic deletes nothing until a commit has a later epoch.
func (p progress) leaderEpoch() int32 {
	if p.log == (logVersion{}) {
		return -1
	}
	return p.log.LeaderEpoch
}

// noteLogVersions binds the progress to the present logs. The run must already have chosen the offsets at which it ends.
func noteLogVersions(ctx context.Context, client *kgo.Client, t records.Topic, all map[int32]progress) error {
	var ends kadm.ListedOffsets
	err := records.Retry(ctx, func() (err error) {
		ends, err = kadm.NewClient(client).ListEndOffsets(ctx, t.Name)
		return cmp.Or(err, ends.Error())
	})
	if err != nil {
		return fmt.Errorf("list the leader epochs of %s: %w", t.Name, err)
	}
	for partition, p := range all {
		p.log = logVersion{}
		if end, ok := ends.Lookup(t.Name, partition); ok && end.LeaderEpoch >= 0 {
			p.log = versionOf(t, end.LeaderEpoch)
		}
		all[partition] = p
	}
	return nil
}

// forgetLost removes from the progress the offsets that the log no longer has in the progress's leader epoch.
func forgetLost(ctx context.Context, client *kgo.Client, t records.Topic, all map[int32]progress) error {
	epochs := map[int32]int32{}
	for partition, p := range all {
		if p.log == versionOf(t, p.log.LeaderEpoch) {
			epochs[partition] = p.log.LeaderEpoch
		}
	}
	return records.Retry(ctx, func() error {
		ends, err := records.EpochEnds(ctx, client, t.Name, epochs)
		for partition, end := range ends {
			if end.Err == nil && end.EndOffset >= 0 {
				all[partition] = all[partition].below(end.EndOffset)
			}
		}
		return err
	})
}

// below returns the progress in which no offset from end on is finished.
func (p progress) below(end int64) progress {
	kept := progress{next: min(p.next, end), selected: slices.Clone(p.selected), log: p.log}
	for i, s := range kept.selected {
		kept.selected[i].Next = min(s.Next, end)
	}
	for _, r := range p.ranges {
		if r.from < end {
			kept.ranges = append(kept.ranges, offsetRange{r.from, min(r.end, end)})
		}
	}
	for _, s := range p.spans {
		if s.From < end {
			kept.spans = append(kept.spans, selectedSpan{s.Source, s.From, min(s.End, end)})
		}
	}
	return kept
}
