package logdirs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/base/process"
	"millrace/broker/meta"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/slab"
)

// Open opens the log dirs under one cluster ID. paths is the result of distinctDirs: from here on a dir is known by its
// absolute path, which clients see in DescribeLogDirs. As in Kafka, a dir on a failed disk is skipped: its partitions are
// offline and the other dirs are served. A dir that belongs to another node or cluster is a configuration error and fails
// the start. sideFilePrefixes is as in segment.DirOptions.
func (s *Dirs) Open(paths []string, cfg *config.Broker, clusterID string, sideFilePrefixes []string) error {
	s.config, s.clusterID = cfg, clusterID
	ids, now := map[string]string{}, s.opts.Clock.Now
	if s.opts.Now != nil {
		now = s.opts.Now
	}
	s.Cache = slab.NewCache(s.opts.Memory.Cache)
	devices := segment.Devices(paths)
	for i, path := range paths {
		d, err := segment.OpenDir(segment.DirOptions{
			Path:                   path,
			NodeID:                 s.config.NodeID,
			ClusterID:              s.clusterID,
			Engine:                 s.config.LogEngine,
			IO:                     s.config.LogIO,
			Commit:                 s.config.LogCommit,
			JournalBytes:           s.config.JournalBytes,
			CopierBytes:            copierBytes(process.CPULimit("/") / float64(len(paths))),
			SlabBytes:              s.opts.Memory.Slabs,
			Cache:                  s.Cache,
			ProducerBudget:         s.opts.Memory.State.Producers,
			MaxSegments:            s.opts.Memory.State.Segments / int64(len(paths)),
			Now:                    now,
			ExpiryMs:               s.opts.Clock.ExpiryMs,
			AgeMs:                  s.opts.Clock.AgeMs,
			FileTimeMs:             s.opts.Clock.FileTimeMs,
			RetentionScope:         s.retentionScope,
			Logger:                 s.log,
			RetentionCheckInterval: time.Duration(s.config.LogRetentionCheckIntervalMs) * time.Millisecond,
			ScrubBytesPerSecond:    s.config.ScrubBytesPerSecond,
			ScrubInterval:          time.Duration(s.config.ScrubIntervalMs) * time.Millisecond,
			StallTimeout:           time.Duration(s.config.StallTimeoutMs) * time.Millisecond,
			RecoveryThreads:        int(s.config.RecoveryThreads),

			HighWatermarkCheckpointInterval: s.config.Cluster.HighWatermarkCheckpointInterval,
			Disk:                            s.opts.Files.InjectedDisk(path),
			Device:                          devices[i],
			Dirs:                            len(paths),
			EmergencyReserve:                true,
			SideFilePrefixes:                sideFilePrefixes,
			OnOffline:                       s.onOffline,
			NewSlot:                         func() batch.Slot { return new(s.opts.Slots.ForNode(context.Background())) },
		})
		if isDiskFailure(err) {
			s.Lost = append(s.Lost, Lost{path, err})
			continue
		}
		if err != nil {
			return err
		}
		s.Opened = append(s.Opened, d)
		if owner := foreignOwner(path); owner >= 0 {
			s.log.Warn("running as root in a log dir owned by another user, who will be unable to open new files; run as that user", "dir", path, "uid", owner)
		}
		if other, taken := ids[d.ID()]; taken {
			return fmt.Errorf("log dirs %s and %s have the same directory.id %s in meta.properties: "+
				"one is a copy of the other; remove one from log.dirs", other, path, d.ID())
		}
		ids[d.ID()] = path
	}
	for _, l := range s.Lost {
		if len(s.Opened) == 0 {
			return l.Err
		}
		s.log.Error("failed to open log dir; its partitions are offline", "dir", l.Path, "err", l.Err)
	}
	return nil
}

// copierBytes returns DirOptions.CopierBytes for a log dir that has the given number of cores to itself. With few cores, the writer
// cannot be the limit, and a second goroutine only adds wake-ups. On two cores they cost a twentieth of the throughput.
func copierBytes(cores float64) int {
	if cores < 4 {
		return 0
	}
	return 256 << 10 // a smaller group is copied in less time than two wake-ups take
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

// isDiskFailure reports whether err means that a log dir's disk is failing, read-only or missing, as opposed to a
// configuration error.
func isDiskFailure(err error) bool {
	var onPath *fs.PathError
	var onLink *os.LinkError
	if errors.As(err, &onPath) || errors.As(err, &onLink) {
		return true
	}
	failures := []error{syscall.EIO, syscall.EROFS, syscall.ENXIO, syscall.ENODEV}
	return slices.ContainsFunc(failures, func(failed error) bool { return errors.Is(err, failed) })
}

// Distinct returns the absolute paths of dirs. It rejects two paths to the same directory (through a symbolic link
// or a second mount), and a log dir that another log dir would mistake for one of its partitions.
func Distinct(dirs []string) ([]string, error) {
	var paths []string
	var seen []fs.FileInfo
	for _, dir := range dirs {
		path, err := filepath.Abs(dir)
		if err != nil {
			return nil, fmt.Errorf("log dir %s: %w", dir, err)
		}
		fi, err := os.Stat(path) // nil after an error; OpenDir creates the directory or reports the error
		for i := range paths {
			if paths[i] == path || err == nil && seen[i] != nil && os.SameFile(fi, seen[i]) {
				return nil, fmt.Errorf("log dirs %s and %s are the same directory", paths[i], path)
			}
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

// StoredClusterID returns the cluster ID from the meta.properties files of the log dirs, if one of them has it.
func StoredClusterID(dirs []string) (id string, stored bool, err error) {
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

// RestoreIDs restores the directory.id of log dirs that lost their meta.properties. The metadata assigns partitions
// to dirs by that ID, so under a new ID all of a dir's partitions would be offline.
func (s *Dirs) RestoreIDs(im *meta.Image) error {
	for _, d := range s.Opened {
		if !d.MissingID() {
			continue
		}
		id, was := d.ID(), s.formerID(d, im)
		if !was.IsZero() {
			id = was.String()
			s.log.Warn("meta.properties was missing; restored the directory ID from the partitions in the log dir", "dir", d.Path(), "directory.id", id, "cluster.id", s.clusterID)
		}
		if err := d.SetID(id); err != nil {
			return fmt.Errorf("log dir %s: %w", d.Path(), err)
		}
	}
	return nil
}

// formerID returns the directory.id to which the metadata assigns most of the partitions found in d, ignoring IDs of
// other open dirs. It returns zero if there is none.
func (s *Dirs) formerID(d *segment.Dir, im *meta.Image) (former meta.ID) {
	taken := map[meta.ID]bool{{}: true}
	for _, other := range s.Opened {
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
