package logdirs

import (
	"fmt"

	"millrace/broker/meta"
)

// FindMetadata sets Metadata to the log dir that holds the metadata log. A new node uses the first dir and keeps it even if
// log.dirs is reordered. If the log is missing but there is evidence that one existed, FindMetadata fails unless other
// nodes have the log: an empty metadata log would make every topic disappear.
func (s *Dirs) FindMetadata() error {
	for _, d := range s.Opened {
		switch {
		case !meta.HasLog(d.Path()):
		case s.Metadata != nil:
			return fmt.Errorf("log dirs %s and %s both hold a metadata log", s.Metadata.Path(), d.Path())
		default:
			s.Metadata = d
		}
	}
	if s.Metadata != nil {
		return nil
	}
	if len(s.Lost) > 0 {
		return fmt.Errorf("the metadata log is not in any usable log dir: %w", s.Lost[0].Err)
	}
	s.Metadata = s.Opened[0]
	if c := s.config.Cluster; !c.IsController || len(c.Voters) != 1 {
		return nil
	}
	for _, d := range s.Opened {
		if path := d.MetadataDir(); path != "" {
			return fmt.Errorf("log dir %s records that the metadata log is in %s, but it was not found: "+
				"is the disk mounted, and is that dir listed in log.dirs?", d.Path(), path)
		}
		if err := meta.CheckNoPartitions(d.Path()); err != nil {
			return err
		}
	}
	return nil
}

// RecordMetadataDir tells the other log dirs where the metadata log is.
func (s *Dirs) RecordMetadataDir() {
	for _, d := range s.Opened {
		if d == s.Metadata {
			continue
		}
		if err := d.SetMetadataDir(s.Metadata.Path()); err != nil {
			s.log.Warn("failed to record the location of the metadata log in a log dir; a missing metadata log may go unnoticed", "dir", d.Path(), "err", err)
		}
	}
}

// MetadataHeld keeps all logs from growing while a crash would undo the leader epochs of their records. After a start, no
// log has room for a record.
func (s *Dirs) MetadataHeld(held bool) {
	for _, d := range s.Opened {
		d.PauseGrowth(held)
	}
	if held {
		s.log.Warn("the metadata log has no space; the node serves reads, deletes topics and applies retention, but accepts no records", "dir", s.Metadata.Path())
	} else {
		s.log.Info("the metadata log has space again", "dir", s.Metadata.Path())
	}
}
