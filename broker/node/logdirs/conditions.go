package logdirs

import (
	"errors"
	"fmt"
	"time"

	"millrace/broker/base/metrics/condition"
	"millrace/replication/quorum"
)

// CheckDirs finds the log dirs that are offline, stalled, full or slow. One that is offline does not make the node unready,
// because its partitions have moved to other nodes and the rest are served.
func (s *Dirs) CheckDirs(l *condition.List) {
	offline := func(path string, err error) {
		l.Add(condition.New(condition.Problem, condition.DirOffline, "log dir %s is offline (%v); "+
			"check its mount, its owner, the unit's ReadWritePaths= and the disk, and restart the node", path, err).About(path))
	}
	for _, d := range s.Opened {
		left, hasSpace := d.HasSpaceAgain()
		switch path := d.Path(); {
		case d.Err() != nil:
			offline(path, d.Err())
		case d.Stalled():
			l.Add(condition.New(condition.Unready, condition.DirStalled, "log dir %s is stalled: its disk completes no operations; check the disk", path).About(path))
		case d.Full() && !hasSpace:
			l.Add(condition.New(condition.Problem, condition.DirFull, "log dir %s is full: it has refused a write within the last minute; trim topics or add space", path).About(path))
		case d.Slow():
			l.Add(condition.New(condition.Problem, condition.DirSlow, "log dir %s is slow: its disk completes no write for most of the time; check the disk", path).About(path))
		case hasSpace:
			l.Add(condition.New(condition.Warning, condition.DirFull,
				"log dir %s was full and has space again; wait %v, until elections and moves stop avoiding it", path, left.Truncate(time.Second)+time.Second).About(path))
		}
	}
	for _, d := range s.Lost {
		offline(d.Path, d.Err)
	}
}

// CheckMetadataLog finds a metadata log that cannot be written. A standalone broker then still serves its partitions, but
// eventually runs out of producer IDs.
func (s *Dirs) CheckMetadataLog(l *condition.List, q *quorum.Node) {
	path := s.Metadata.Path()
	switch {
	case s.Metadata.Err() != nil || q.Err() != nil:
		l.Add(condition.New(condition.Unready, condition.MetadataLogFailed,
			"the metadata log in %s is offline: topic changes, config changes and new producers are refused; the node's log says why, and a restart ends it", path))
	case q.NoSpace() != nil || q.Held() != nil:
		l.Add(condition.New(condition.Problem, condition.MetadataLogFull, "the metadata log in %s cannot grow, because its disk is full; trim topics or add space", path))
	case q.Status().StorageStalled:
		l.Add(condition.New(condition.Problem, condition.MetadataLogStalled, "the metadata log in %s is stalled: its writes do not complete; check the disk", path).IfLasting())
	}
}

// Live is the liveness check. It fails when every log dir is offline.
func (s *Dirs) Live() error {
	var errs []error
	for _, d := range s.Opened {
		if err := d.Err(); err != nil {
			errs = append(errs, fmt.Errorf("log dir %s: %w", d.Path(), err))
		}
	}
	if len(errs) < len(s.Opened) {
		return nil
	}
	return errors.Join(errs...)
}
