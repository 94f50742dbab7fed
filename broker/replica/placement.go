package replica

import (
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"millrace/broker/meta"
	"millrace/replication"
	"millrace/segment"
)

// placement knows which log dir holds each open partition, and chooses the dirs of new partitions.
//
// The metadata names the log dir of a partition by its directory.id. If that dir is not available, the partition is
// offline. It is never recreated empty in another dir, because the disk may come back. Metadata written by older
// versions names no dir; such a partition is served from where it is found, and that dir is then recorded.
type placement struct {
	dirs        []*segment.Dir
	byID        map[meta.ID]*segment.Dir // by directory.id
	lost        []string                 // paths of the log dirs that could not be opened
	log         *slog.Logger
	usableBytes func(*segment.Dir) int64 // replaced in tests
	stalled     func(*segment.Dir) bool

	mu         sync.Mutex
	partitions map[*segment.Dir]map[*replication.Partition]struct{}
	preferred  map[topicPartition]*segment.Dir // requested by AlterReplicaLogDirs before the partition existed
	scan       *dirScan                        // nil except during startup
}

func newPlacement(dirs []*segment.Dir, lost []string, log *slog.Logger) *placement {
	pl := &placement{
		dirs:    dirs,
		byID:    map[meta.ID]*segment.Dir{},
		lost:    lost,
		log:     log,
		stalled: (*segment.Dir).Stalled,
		usableBytes: func(d *segment.Dir) int64 {
			_, usable := d.Usage()
			return usable
		},
		partitions: map[*segment.Dir]map[*replication.Partition]struct{}{},
		preferred:  map[topicPartition]*segment.Dir{},
	}
	for _, d := range dirs {
		pl.partitions[d] = map[*replication.Partition]struct{}{}
		if id, ok := meta.ParseID(d.ID()); ok {
			pl.byID[id] = d
		}
	}
	return pl
}

// location is the log dir in which a partition exists or is to be created.
type location struct {
	dir *segment.Dir
	// future, if not empty, names a future log that must be promoted first. The move was committed, but the previous
	// process ended before it renamed the log.
	future string
}

// locate returns the location of a partition. It must be called only once for each partition, because it consumes
// entries of the startup scan.
func (pl *placement) locate(im *meta.Image, t *meta.Topic, index int32) (location, error) {
	tp := topicPartition{t.Name, index}
	id := t.Partitions[index].Directory(im.NodeID)
	dir := pl.byID[id]
	if !id.IsZero() && dir == nil {
		return location{}, fmt.Errorf("%s is assigned to the log dir with directory.id %s, which is missing: %w", tp, id, segment.ErrDirOffline)
	}
	pl.mu.Lock()
	scan := pl.scan
	pl.mu.Unlock()
	if scan != nil {
		if found, err := pl.locateOnDisk(scan, dir, t.ID, tp); found.dir != nil || err != nil {
			return found, err
		}
	}
	if dir != nil {
		return location{dir: dir}, nil // nothing has been written to the partition yet
	}
	if scan != nil && len(pl.lost) > 0 {
		return location{}, fmt.Errorf("%s was not found in any usable log dir: %w", tp, segment.ErrDirOffline)
	}
	dir, ok := pl.plan(im)(tp)
	if !ok {
		return location{}, fmt.Errorf("cannot place %s, because every log dir is offline or cordoned: %w", tp, segment.ErrDirOffline)
	}
	if scan != nil {
		scan.unrecorded = append(scan.unrecorded, assignment{t.ID, index, dir})
	}
	return location{dir: dir}, nil
}

// locateOnDisk looks for a partition in the startup scan, and returns the zero location if it is not there. assigned
// is the dir that the metadata names, or nil.
func (pl *placement) locateOnDisk(scan *dirScan, assigned *segment.Dir, id meta.ID, tp topicPartition) (location, error) {
	// A future log takes precedence: a directory with the partition's name may be left over from an earlier move.
	if f, ok := scan.takeFuture(assigned, id, tp.partition); ok {
		return location{assigned, f.Name}, nil
	}
	name := tp.String()
	if scan.directories[assigned][name] {
		return location{dir: assigned}, nil
	}
	in := slices.DeleteFunc(slices.Clone(pl.dirs), func(d *segment.Dir) bool { return !scan.directories[d][name] })
	switch len(in) {
	case 0:
		return location{}, nil
	case 1: // written by an older version, or moved by hand while the broker was down
		if assigned != nil {
			pl.log.Warn("found partition in a different log dir than the metadata names; updating the metadata",
				"partition", name, "dir", in[0].Path(), "previous_dir", assigned.Path())
		}
		scan.unrecorded = append(scan.unrecorded, assignment{id, tp.partition, in[0]})
		return location{dir: in[0]}, nil
	}
	return location{}, fmt.Errorf("%s exists in both %s and %s, and the metadata names neither log dir", tp, in[0].Path(), in[1].Path())
}

// assignment places a partition in a log dir.
type assignment struct {
	topic     meta.ID
	partition int32
	dir       *segment.Dir
}

// change returns the metadata record for the assignment. It returns nil if this broker has no such replica, or if the
// metadata already names the dir.
func (a assignment) change(im *meta.Image) meta.Change {
	t := im.TopicByID(a.topic)
	id, ok := meta.ParseID(a.dir.ID())
	if t == nil || !ok || int(a.partition) >= len(t.Partitions) {
		return nil
	}
	p := &t.Partitions[a.partition]
	at := slices.Index(p.Replicas, im.NodeID)
	if at < 0 || p.Directory(im.NodeID) == id {
		return nil
	}
	dirs := make([]meta.ID, len(p.Replicas))
	copy(dirs, p.Directories)
	dirs[at] = id
	return &meta.PartitionChangeRecord{
		Partition: a.partition, TopicID: a.topic, Leader: meta.LeaderUnchanged, LeaderRecoveryState: -1, Directories: dirs,
	}
}

// Plan returns a function that chooses the log dir for each new partition of one metadata change. The function reports
// false if no dir can take the partition. Plan implements controller.Placer.
func (m *Manager) Plan(im *meta.Image) func(topic string, partition int32) (meta.ID, bool) {
	next := m.placement.plan(im)
	return func(topic string, partition int32) (meta.ID, bool) {
		d, ok := next(topicPartition{topic, partition})
		if !ok {
			return meta.ID{}, false
		}
		return meta.ParseID(d.ID())
	}
}

// freeSpaceTolerance is the fraction by which a dir's free space may fall short of the largest and still count as
// equal. Disks of the same size then fill evenly, and a topic's partitions do not all go to a slightly emptier disk.
const freeSpaceTolerance = 0.1

// plan returns a function that places each partition in the dir with the most free space, and among equals in the one
// with the fewest partitions. (Kafka only counts partitions, which fills a small disk as fast as a large one.) Offline
// dirs get no partitions, and cordoned dirs only those that AlterReplicaLogDirs had asked for.
func (pl *placement) plan(im *meta.Image) func(topicPartition) (*segment.Dir, bool) {
	type candidate struct {
		dir    *segment.Dir
		usable int64
		count  int
	}
	var most int64
	var all []candidate
	cordoned := CordonedDirs(im)
	for _, d := range pl.dirs {
		switch {
		case d.Err() != nil || slices.Contains(cordoned, d.Path()):
		case pl.stalled(d): // counts as full; even asking for its free space could hang
			all = append(all, candidate{d, 0, pl.count(d)})
		default:
			all = append(all, candidate{d, pl.usableBytes(d), pl.count(d)})
		}
	}
	for _, c := range all {
		most = max(most, c.usable)
	}
	all = slices.DeleteFunc(all, func(c candidate) bool { return float64(c.usable) < float64(most)*(1-freeSpaceTolerance) })
	return func(tp topicPartition) (*segment.Dir, bool) {
		if d := pl.preferredDir(tp); d != nil && d.Err() == nil {
			return d, true
		}
		if len(all) == 0 {
			return nil, false
		}
		least := &all[0]
		for i := range all {
			if all[i].count < least.count {
				least = &all[i]
			}
		}
		least.count++
		return least.dir, true
	}
}

// CordonedDirs returns the absolute paths of the log dirs that must not get new partitions.
func CordonedDirs(im *meta.Image) (paths []string) {
	for _, dir := range im.Config.Cordoned {
		if path, err := filepath.Abs(dir); err == nil {
			paths = append(paths, path)
		}
	}
	return paths
}

// maxPreferred limits the number of partitions for which a log dir is remembered before they exist.
const maxPreferred = 10_000

// prefer records the dir in which a partition is to be created.
func (pl *placement) prefer(tp topicPartition, d *segment.Dir) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if _, known := pl.preferred[tp]; known || len(pl.preferred) < maxPreferred {
		pl.preferred[tp] = d
	}
}

func (pl *placement) preferredDir(tp topicPartition) *segment.Dir {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return pl.preferred[tp]
}

// add records that a partition is open in d.
func (pl *placement) add(d *segment.Dir, p *replication.Partition) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	pl.partitions[d][p] = struct{}{}
	delete(pl.preferred, topicPartition{p.Topic, p.Index})
}

// moved records that a partition has changed dirs, unless it was removed in the meantime.
func (pl *placement) moved(p *replication.Partition, from, to *segment.Dir) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if _, exists := pl.partitions[from][p]; exists {
		delete(pl.partitions[from], p)
		pl.partitions[to][p] = struct{}{}
	}
}

func (pl *placement) remove(list []*replication.Partition) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for _, inDir := range pl.partitions {
		for _, p := range list {
			delete(inDir, p)
		}
	}
}

func (pl *placement) count(d *segment.Dir) int {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return len(pl.partitions[d])
}

// PartitionsIn returns the open partitions of a log dir, in no particular order.
func (m *Manager) PartitionsIn(d *segment.Dir) []*replication.Partition {
	m.placement.mu.Lock()
	defer m.placement.mu.Unlock()
	return slices.Collect(maps.Keys(m.placement.partitions[d]))
}

// OnlinePartitions returns the number of open partitions in log dirs that are not offline.
func (m *Manager) OnlinePartitions() (n int64) {
	for _, d := range m.dirs {
		if d.Err() == nil {
			n += int64(m.placement.count(d))
		}
	}
	return n
}
