package cli

import (
	"fmt"
	"time"

	"millrace/tools/client/admin"
	"millrace/tools/client/records"
)

type offsets = records.Offsets

// logRangeOf looks up a topic and returns the range of the wanted partitions, or of all if none is wanted. It fails at once
// if one of them is offline.
func (s *session) logRangeOf(topic string, wanted []int32) (records.Range, error) {
	t, partitions, err := s.partitionsOf(topic, wanted)
	if err != nil {
		return records.Range{}, err
	}
	online, offline := splitByLeader(t, partitions)
	if len(offline) > 0 {
		return records.Range{}, fmt.Errorf("the offsets of %s-%d are unknown while it is offline; try again later, or choose other partitions", topic, offline[0])
	}
	return request(s, records.ListRange, records.OffsetQuery{Topic: topic, Partitions: online})
}

// splitByLeader divides partitions of t into those with and those without a leader.
func splitByLeader(t admin.Topic, partitions []int32) (online, offline []int32) {
	for _, p := range partitions {
		if t.Partitions[p].Leader < 0 {
			offline = append(offline, p)
		} else {
			online = append(online, p)
		}
	}
	return online, offline
}

const positionHelp = "A POSITION is one of:\n" +
	"  start, end           the oldest record, or just after the newest\n" +
	"  1500                 that offset in each partition\n" +
	"  -10                  ten offsets before the end of each partition\n" +
	"  \"10m ago\"            the first record from that time on; the units are ms, s, m, h and d\n" +
	"  2026-05-01T12:00:00  the same for a time or a date, which is local unless it ends in Z or a zone"

// position is a flag that names a place in each partition of a topic.
type position struct {
	records.Position
	text string
}

func (p *position) String() string { return p.text }
func (*position) Type() string     { return "POSITION" }

func (p *position) Set(text string) (err error) {
	p.text = text
	p.Position, err = records.ParsePosition(text, time.Now())
	return err
}
