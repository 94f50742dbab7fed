package tier

import (
	"maps"
	"slices"
	"time"

	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/segment"
)

// shortDiskShare is the part of a disk below which its free space counts as short.
const shortDiskShare = 10

var earlyLogRate = fair.LogRate{Interval: 10 * time.Minute, Keys: 64, LinesPerKey: 1}

// freeShortDisks makes the replicas on a short disk delete half of the tiered records that they still have, once a second.
func (s *Service) freeShortDisks() {
	for range wait.Ticks(s.ctx.Done(), time.Second) {
		if !s.owner.isIntact(s.opts.Image(), s.bucket.Keys) { // the disks may have the last copy
			continue
		}
		s.mu.Lock()
		replicas := slices.Collect(maps.Keys(s.terms))
		s.mu.Unlock()
		short := map[*segment.Dir]bool{}
		for _, r := range replicas {
			t, log := r.Tier(), r.Log()
			start, d := log.LogStartOffset(), log.Dir()
			if t == nil || !t.Serves || start >= t.End || d.Stalled() {
				continue
			}
			if _, known := short[d]; !known {
				total, usable := d.Usage()
				short[d] = d.Full() || usable < total/shortDiskShare
			}
			if !short[d] {
				continue
			}
			r.DropTiered(t.End - (t.End-start)/2)
			if log.LogStartOffset() > start {
				s.noteEarlyDeletion(d)
			}
		}
	}
}

func (s *Service) noteEarlyDeletion(d *segment.Dir) {
	s.earlyDeletions.Add(1)
	if _, ok := s.diskLog.Admit(earlyLogRate, d.Path()); ok {
		s.opts.Logger.Warn("the disk is short of space; deleting tiered records before their local retention ends", "dir", d.Path())
	}
}
