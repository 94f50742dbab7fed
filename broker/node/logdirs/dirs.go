package logdirs

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"millrace/broker/base/clock"
	"millrace/broker/base/config"
	"millrace/broker/base/decompress"
	"millrace/broker/base/memory"
	"millrace/broker/cluster"
	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/segment"
	"millrace/segment/slab"
	"millrace/segment/vfs"
)

// Options configures dirSet.
type Options struct {
	Files  Files
	Memory *memory.Budget
	Clock  *clock.Clock
	Now    func() time.Time // for tests: replaces Clock.Now in appends; may be nil
	Slots  *decompress.Slots
	Fail   func(error) // stops the node; must not block
	Logger *slog.Logger
}

// Dirs is the log dirs of a node. Its exported fields are written only by Open and FindMetadata.
type Dirs struct {
	Opened   []*segment.Dir // includes those that have failed since
	Lost     []Lost
	Metadata *segment.Dir // the member of Opened that holds the metadata log
	Cache    *slab.Cache  // recent records of all log dirs

	opts         Options
	log          *slog.Logger
	startCounted atomic.Bool // set when CountStart has begun

	// Set by Open.
	config    *config.Broker
	clusterID string

	// Set by Load.
	store    *meta.Store
	replicas *replica.Manager

	// Set by AllowDeletion. The goroutines of the log dirs may read store, replicas and client only once serving is set.
	client  *cluster.Client
	serving atomic.Bool
}

// Lost is a log dir that could not be opened.
type Lost struct {
	Path string
	Err  error
}

// New returns log dirs of which none is open yet.
func New(o Options) *Dirs { return &Dirs{opts: o, log: o.Logger} }

// LostPaths returns the paths of Lost.
func (s *Dirs) LostPaths() (paths []string) {
	for _, l := range s.Lost {
		paths = append(paths, l.Path)
	}
	return paths
}

// onOffline is called when a log dir fails, and stops the node if that was the last one. Package broker handles
// the failure of the dir with the metadata log.
func (s *Dirs) onOffline(err error) {
	if !slices.ContainsFunc(s.Opened, func(d *segment.Dir) bool { return d.Err() == nil }) {
		s.opts.Fail(fmt.Errorf("all log dirs are offline: %w", err))
	}
}

// Close flushes the logs, and marks the log dirs as cleanly shut down.
func (s *Dirs) Close() error {
	var errs []error
	for _, d := range s.Opened {
		err := d.Close()
		if vfs.IsNoSpace(err) && d.Err() == nil { // the acknowledged records are on disk
			s.log.Warn("the disk is full; the next start recovers the log dir as it does after a crash", "err", err)
			continue
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
