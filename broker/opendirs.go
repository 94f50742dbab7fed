package broker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"millrace/broker/config"
	"millrace/broker/meta"
	"millrace/segment"
	"millrace/segment/batch"
)

// logClock, if not nil, replaces the clock of the log dirs. Tests set it to run code inside an append.
var logClock func() time.Time

// lostDir is a log dir that could not be opened.
type lostDir struct {
	path string
	err  error
}

// openDirs opens every log dir under one cluster ID. From here on a dir is known by its absolute path, which clients
// see in DescribeLogDirs. As in Kafka, a dir on a failed disk is skipped: its partitions are offline and the other dirs
// are served. A dir that belongs to another node or cluster, or is listed twice, is a configuration error and fails the
// start.
func (b *Broker) openDirs(ctx context.Context, o Options) error {
	paths, err := distinctDirs(b.config.LogDirs)
	if err != nil {
		return err
	}
	newCluster := false
	if b.clusterID, newCluster, err = b.findClusterID(ctx, paths, o.Starting); err != nil {
		return err
	}
	if err := b.config.CheckClusterID(b.clusterID, "the other nodes form"); err != nil {
		return err
	}
	ids, now := map[string]string{}, b.clock.Now
	if logClock != nil {
		now = logClock
	}
	for _, path := range paths {
		d, err := segment.OpenDir(segment.DirOptions{
			Path:                   path,
			NodeID:                 b.config.NodeID,
			ClusterID:              b.clusterID,
			Engine:                 b.config.LogEngine,
			IO:                     b.config.LogIO,
			Commit:                 b.config.LogCommit,
			JournalBytes:           b.config.JournalBytes,
			SlabBytes:              b.memory.Slabs,
			ProducerBudget:         b.memory.State.Producers,
			MaxSegments:            b.memory.State.Segments / int64(len(paths)),
			Now:                    now,
			ExpiryMs:               b.clock.ExpiryMs,
			AgeMs:                  b.clock.AgeMs,
			FileTimeMs:             b.clock.FileTimeMs,
			RetentionScope:         b.retentionScope,
			Logger:                 b.log,
			RetentionCheckInterval: time.Duration(b.config.LogRetentionCheckIntervalMs) * time.Millisecond,
			ScrubBytesPerSecond:    b.config.ScrubBytesPerSecond,
			ScrubInterval:          time.Duration(b.config.ScrubIntervalMs) * time.Millisecond,
			StallTimeout:           time.Duration(b.config.StallTimeoutMs) * time.Millisecond,
			RecoveryThreads:        int(b.config.RecoveryThreads),

			HighWatermarkCheckpointInterval: b.config.Cluster.HighWatermarkCheckpointInterval,
			Disk:                            o.Disk(path),
			Dirs:                            len(paths),
			EmergencyReserve:                true,
			OnOffline:                       b.logDirOffline,
			Burst:                           &b.wakeups,
			NewSlot:                         func() batch.Slot { return new(b.decompressionSlots.ForNode(context.Background())) },
		})
		if isDiskFailure(err) {
			b.lost = append(b.lost, lostDir{path, err})
			continue
		}
		if err != nil {
			return err
		}
		b.dirs = append(b.dirs, d)
		if owner := foreignOwner(path); owner >= 0 {
			b.log.Warn("running as root in a log dir owned by another user, who will be unable to open new files; run as that user", "dir", path, "uid", owner)
		}
		if other, taken := ids[d.ID()]; taken {
			return fmt.Errorf("log dirs %s and %s have the same directory.id %s in meta.properties: "+
				"one is a copy of the other; remove one from log.dirs", other, path, d.ID())
		}
		ids[d.ID()] = path
	}
	for _, l := range b.lost {
		if len(b.dirs) == 0 {
			return l.err
		}
		b.log.Error("failed to open log dir; its partitions are offline", "dir", l.path, "err", l.err)
	}
	if newCluster {
		b.log.Info("log dirs are empty; creating a new cluster", "dirs", strings.Join(paths, ","))
	}
	return nil
}

// foreignOwner returns the UID that owns dir if this process runs as root and the owner is not root, and -1 otherwise.
// Apache Kafka, running as that owner, could not use files created by root.
func foreignOwner(dir string) int {
	fi, err := os.Stat(dir)
	if err != nil || os.Geteuid() != 0 {
		return -1
	}
	if st, ok := fi.Sys().(*syscall.Stat_t); ok && st.Uid != 0 {
		return int(st.Uid)
	}
	return -1
}

func (b *Broker) lostPaths() (paths []string) {
	for _, l := range b.lost {
		paths = append(paths, l.path)
	}
	return paths
}

// isDiskFailure reports whether err means that a log dir's disk is failing, read-only or missing, as opposed to a
// configuration error.
func isDiskFailure(err error) bool {
	var onPath *fs.PathError
	var onLink *os.LinkError
	if errors.As(err, &onPath) || errors.As(err, &onLink) {
		return true
	}
	for _, failed := range []error{syscall.EIO, syscall.EROFS, syscall.ENXIO, syscall.ENODEV} {
		if errors.Is(err, failed) {
			return true
		}
	}
	return false
}

// distinctDirs returns the absolute paths of dirs. It rejects two paths to the same directory (through a symbolic link
// or a second mount), and a log dir that another log dir would mistake for one of its partitions.
func distinctDirs(dirs []string) ([]string, error) {
	var paths []string
	var seen []fs.FileInfo
	for _, dir := range dirs {
		path, err := filepath.Abs(dir)
		if err != nil {
			return nil, fmt.Errorf("log dir %s: %w", dir, err)
		}
		fi, err := os.Stat(path)
		for i := range paths {
			if paths[i] == path || err == nil && seen[i] != nil && os.SameFile(fi, seen[i]) {
				return nil, fmt.Errorf("log dirs %s and %s are the same directory", paths[i], path)
			}
		}
		if err != nil {
			fi = nil // OpenDir creates the directory or reports the error
		}
		paths, seen = append(paths, path), append(seen, fi)
	}
	for _, path := range paths {
		// Startup would rename such a directory as an orphaned partition.
		if in := filepath.Dir(path); in != path && slices.Contains(paths, in) && segment.NamesPartition(filepath.Base(path)) {
			return nil, fmt.Errorf("log dir %s is inside log dir %s and is named like a partition; move it elsewhere", path, in)
		}
	}
	return paths, nil
}

// storedClusterID returns the cluster ID from the meta.properties files of the log dirs, if one of them has it.
func storedClusterID(dirs []string) (id string, stored bool, err error) {
	for _, dir := range dirs {
		f, err := os.Open(filepath.Join(dir, "meta.properties"))
		if err != nil {
			continue // the dir is new, or OpenDir will report the error
		}
		props, err := config.ParseProperties(f)
		f.Close()
		if isDiskFailure(err) {
			continue
		}
		if err != nil {
			return "", false, fmt.Errorf("read cluster id from %s: %w; %s", f.Name(), err, segment.DamagedMetaAdvice)
		}
		if id, ok := props["cluster.id"]; ok { // an empty ID is valid, as in Kafka
			return id, true, nil
		}
		if props["version"] == "1" {
			return "", false, fmt.Errorf("%s has no cluster.id: add the line cluster.id=ID, with the ID that the other log "+
				"dirs or nodes have or, if there are none, with any ID; %s", f.Name(), segment.DamagedMetaAdvice)
		}
	}
	return "", false, nil
}

// metadataDir returns the log dir that holds the metadata log. A new node uses the first dir and keeps it even if
// log.dirs is reordered. If the log is missing but there is evidence that one existed, metadataDir fails unless other
// nodes have the log: an empty metadata log would make every topic disappear.
func (b *Broker) metadataDir() (*segment.Dir, error) {
	var found *segment.Dir
	for _, d := range b.dirs {
		switch {
		case !meta.HasLog(d.Path()):
		case found != nil:
			return nil, fmt.Errorf("log dirs %s and %s both hold a metadata log", found.Path(), d.Path())
		default:
			found = d
		}
	}
	if found != nil {
		return found, nil
	}
	if len(b.lost) > 0 {
		return nil, fmt.Errorf("the metadata log is not in any usable log dir: %w", b.lost[0].err)
	}
	if c := b.config.Cluster; !c.IsController || len(c.Voters) != 1 {
		return b.dirs[0], nil
	}
	for _, d := range b.dirs {
		if path := d.MetadataDir(); path != "" {
			return nil, fmt.Errorf("log dir %s records that the metadata log is in %s, but it was not found: "+
				"is the disk mounted, and is that dir listed in log.dirs?", d.Path(), path)
		}
		if err := meta.CheckNoPartitions(d.Path()); err != nil {
			return nil, err
		}
	}
	return b.dirs[0], nil
}

// restoreDirIDs restores the directory.id of log dirs that lost their meta.properties. The metadata assigns partitions
// to dirs by that ID, so under a new ID all of a dir's partitions would be offline.
func (b *Broker) restoreDirIDs(im *meta.Image) error {
	for _, d := range b.dirs {
		if !d.MissingID() {
			continue
		}
		id, was := d.ID(), b.formerID(d, im)
		if !was.IsZero() {
			id = was.String()
			b.log.Warn("meta.properties was missing; restored the directory ID from the partitions in the log dir", "dir", d.Path(), "directory.id", id, "cluster.id", b.clusterID)
		}
		if err := d.SetID(id); err != nil {
			return fmt.Errorf("log dir %s: %w", d.Path(), err)
		}
	}
	return nil
}

// formerID returns the directory.id to which the metadata assigns most of the partitions found in d, ignoring IDs of
// other open dirs. It returns zero if there is none.
func (b *Broker) formerID(d *segment.Dir, im *meta.Image) (former meta.ID) {
	taken := map[meta.ID]bool{{}: true}
	for _, other := range b.dirs {
		if id, ok := meta.ParseID(other.ID()); ok {
			taken[id] = true
		}
	}
	held := map[meta.ID]int{}
	for _, t := range im.Topics() {
		for i := range t.Partitions {
			id := t.Partitions[i].Directory(im.NodeID)
			if taken[id] || !d.Holds(t.Name, int32(i), t.ID) {
				continue
			}
			if held[id]++; held[id] > held[former] {
				former = id
			}
		}
	}
	return former
}

// warnOfEmptiedDirs warns if new log dirs have taken the place of some that the metadata knows. The node cannot tell a
// replaced disk from one that is not mounted.
func (b *Broker) warnOfEmptiedDirs(im *meta.Image) {
	self, _ := im.Broker(im.NodeID)
	missing := map[meta.ID]bool{}
	for _, id := range self.LogDirs {
		missing[id] = true
	}
	for _, t := range im.Topics() { // a log dir that has failed is no longer in the registration
		for i := range t.Partitions {
			missing[t.Partitions[i].Directory(im.NodeID)] = true
		}
	}
	delete(missing, meta.ID{})
	var empty []string
	for _, d := range b.dirs {
		id, _ := meta.ParseID(d.ID())
		if !missing[id] {
			empty = append(empty, d.Path())
		}
		delete(missing, id)
	}
	if len(empty) > 0 && len(missing) > len(b.lost) {
		b.log.Warn("log dirs were empty although the cluster knows this node; unless a disk was replaced, stop the node and check that the disks are mounted",
			"dirs", strings.Join(empty, ","))
	}
}
