package replica

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"millrace/broker/meta"
	"millrace/segment"
)

// location is the log dir in which a replica exists or is to be created.
type location struct {
	dir *segment.Dir
	// sourceLost is set if the replica was being moved to dir from a disk that is now missing. The metadata names dir, so
	// only this broker knows that the records are gone. The future log is the evidence, and stays until FinishStartup.
	sourceLost bool
}

// A locator finds the log dirs of the new replicas of one image.
//
// The metadata names the log dir of a replica by its directory.id. If the broker has no such dir, the disk was wiped,
// replaced or not mounted. The replica is then created in another dir and fetched from the other replicas; the
// registration has taken it out of the ISR and ELR, because it did not list the old dir. Two kinds of replica stay
// offline instead, because the disk may come back: the only replica of a partition, and any replica while a configured
// log dir cannot be opened.
//
// A replica for which the metadata names no dir, or the wrong one, is served from where it is found. A replica without
// a directory is opened empty, because a log gets its directory only with its first record. If it had records, the
// checkpoints of the log dir show that, and the log reports itself as damaged.
type locator struct {
	*placement
	image *meta.Image
	scan  *dirScan                                       // nil except during startup
	next  func(meta.TopicPartition) (*segment.Dir, bool) // nil until a dir has to be chosen
}

func (pl *placement) newLocator(im *meta.Image) *locator {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return &locator{placement: pl, image: im, scan: pl.scan}
}

// locate returns the location of this broker's replica of a partition.
func (l *locator) locate(t *meta.Topic, index int32) (location, error) {
	tp, p := meta.TopicPartition{Topic: t.Name, Partition: index}, &t.Partitions[index]
	id, alone := p.Directory(l.image.NodeID), isOnlyCopy(p, l.image.NodeID)
	at := location{dir: l.byID[id]}
	if !id.IsZero() && at.dir == nil && (alone || len(l.lost) > 0) {
		return location{}, fmt.Errorf("%s is assigned to the log dir with directory.id %s, which is missing: %w", tp, id, segment.ErrDirOffline)
	}
	if l.scan != nil {
		found, err := l.find(at.dir, t.ID, tp)
		if found != nil || err != nil {
			return location{dir: found}, err
		}
		if f, ok := l.scan.hasFuture(at.dir, t.ID, index); ok && hasRecords(at.dir, f) {
			if alone || len(l.lost) > 0 {
				return location{}, fmt.Errorf("%s was being moved to %s from a log dir that is missing; restore that dir, or "+
					"rename the copy %s to %s, which may lose the latest records: %w", tp, at.dir.Path(), f.Name, tp, segment.ErrDirOffline)
			}
			at.sourceLost = true
		}
		if at.dir == nil && len(l.lost) > 0 && alone {
			return location{}, fmt.Errorf("%s was not found in any usable log dir: %w", tp, segment.ErrDirOffline)
		}
	}
	if at.dir != nil {
		return at, nil
	}
	if l.next == nil {
		l.next = l.plan(l.image)
	}
	var ok bool
	if at.dir, ok = l.next(tp); !ok {
		return location{}, fmt.Errorf("cannot place %s, because every log dir is offline or cordoned: %w", tp, segment.ErrDirOffline)
	}
	return at, nil
}

// isOnlyCopy reports whether a broker has the only replica of a partition, apart from new ones that are not in sync yet.
func isOnlyCopy(p *meta.Partition, broker int32) bool {
	return !slices.ContainsFunc(p.Replicas, func(id int32) bool {
		return id != broker && (!slices.Contains(p.Adding, id) || slices.Contains(p.ISR, id) || slices.Contains(p.ELR, id))
	})
}

// find returns the dir in which the startup scan found the current log of a partition, or nil. assigned is the dir
// that the metadata names, or nil.
func (l *locator) find(assigned *segment.Dir, id meta.ID, tp meta.TopicPartition) (*segment.Dir, error) {
	name := tp.String()
	// The target of an unfinished move cannot have the current log. A directory with the partition's name there is left
	// over from an earlier move.
	_, moving := l.scan.hasFuture(assigned, id, tp.Partition)
	if l.scan.directories[assigned][name] && !moving {
		return assigned, nil
	}
	in := slices.DeleteFunc(slices.Clone(l.dirs), func(d *segment.Dir) bool { return d == assigned || !l.scan.directories[d][name] })
	switch len(in) {
	case 0:
		return nil, nil
	case 1: // also if it was moved by hand while the broker was down
		if assigned != nil && !moving {
			l.log.Warn("found partition in a different log dir than the metadata names; updating the metadata",
				"partition", name, "dir", in[0].Path(), "previous_dir", assigned.Path())
		}
		return in[0], nil
	}
	return nil, fmt.Errorf("%s exists in both %s and %s, and the metadata names neither log dir", tp, in[0].Path(), in[1].Path())
}

// hasRecords reports whether a future log has a segment, or cannot be listed.
func hasRecords(d *segment.Dir, f segment.Future) bool {
	entries, err := os.ReadDir(filepath.Join(d.Path(), f.Name))
	return err != nil || slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasSuffix(e.Name(), ".log") })
}
