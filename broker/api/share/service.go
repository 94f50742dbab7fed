package share

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/data"
	"millrace/broker/api/share/deadletter"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/api/share/window"
	"millrace/broker/base/decompress"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/replication"
	"millrace/replication/election"
)

// Options configures a Service. All fields but MayConsume and Filter are required.
type Options struct {
	Image       func() *meta.Image
	Data        *data.Service // finds the leaders of partitions
	Store       *sharestate.Client
	DeadLetters *deadletter.Writer
	Copies      *data.CopyBudget
	// MayConsume reports whether a client may read a topic. It is nil without an authorizer.
	MayConsume func(c server.Client, topic string) bool
	// Consumed counts the bytes of batches that are sent to a member.
	Consumed func(topic string, records, bytes int)
	// Recreate asks a group's coordinator to replace state that was lost, with the log start offset. It fails with
	// GROUP_ID_NOT_FOUND if the group should have none. It does not block, and calls done once.
	Recreate func(group string, p *replication.Partition, done func(error))
	// Stored, if not nil, is called when a group's progress in a partition has been stored. It must not block.
	Stored func(*replication.Partition)
	// Slots bound the batches that are being decompressed.
	Slots  *decompress.Slots
	Filter Filter
	// FilesPerFetch is the number of open files after which a fetch reads no further partitions.
	FilesPerFetch int
	// MaxBytes bounds the memory of the sessions and the share partitions.
	MaxBytes int64
	Now      func() time.Time // the cluster's time, by which TTLs end
	Logger   *slog.Logger
}

// Service handles the share requests of one broker.
type Service struct {
	opts       Options
	counters   counters
	activities activities
	workers    workerLists
	stopping   chan struct{} // closed by Close

	bytes       fair.Ledger // see Options.MaxBytes
	reasonBytes fair.Ledger // see maxReasonMemory; it logs nothing, because it refuses no request
	// slots counts the sessions. Its size is set under mu, from group.share.max.share.sessions.
	slots fair.Ledger
	scans *fair.Semaphore
	// searches bounds the share partitions that look for their start offset by time. Each holds a batch of its log.
	searches *fair.Semaphore

	losses  recentLosses
	waitLog fair.LogLimit[string]

	mu        sync.Mutex
	groups    map[string]*group
	sessions  int // in all groups
	lastOwner window.Owner
	waiting   map[*server.Conn]bool // the connections on which a fetch without a session waits
}

// group is what this broker holds for one share group. It exists while it has a session or a share partition.
type group struct {
	sessions   map[sessionKey]*session
	partitions map[election.PartitionID]*partition
}

// New returns a Service that is ready for requests.
func New(o Options) *Service {
	o.Filter = cmp.Or[Filter](o.Filter, noFilter{})
	return &Service{
		opts: o, stopping: make(chan struct{}), groups: map[string]*group{}, waiting: map[*server.Conn]bool{}, scans: newScanSlots(),
		activities: activities{all: map[activityKey]*activity{}},
		workers: workerLists{
			bytes: fair.Ledger{Size: maxWorkerMemory, Logger: slog.New(slog.DiscardHandler)}, byQueue: map[string]map[window.Worker]*listedWorker{},
		},
		searches:    fair.NewSemaphore(maxSearches, maxSearchesPerUser),
		bytes:       fair.Ledger{Name: "the memory for share sessions", Size: o.MaxBytes, Logger: o.Logger},
		reasonBytes: fair.Ledger{Size: maxReasonMemory, Logger: slog.New(slog.DiscardHandler)},
		slots:       fair.Ledger{Name: "group.share.max.share.sessions", Logger: o.Logger},
	}
}

// Close answers the requests that wait, and closes all share partitions. It must be called once.
func (s *Service) Close() {
	close(s.stopping)
	for _, p := range s.allPartitions() {
		p.close(kerr.NotLeaderForPartition)
	}
}

func (s *Service) allPartitions() (all []*partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.groups {
		all = slices.AppendSeq(all, maps.Values(g.partitions))
	}
	return all
}

// find returns a share partition of a session's group. If there is none, find starts to load it if load is set, and
// otherwise fails.
func (s *Service) find(x *session, id election.PartitionID, load bool) (*partition, error) {
	replica, err := s.opts.Data.Leader(id.Topic, id.Index)
	if err != nil {
		return nil, err
	}
	epoch := replica.LeaderEpoch()
	s.mu.Lock()
	g := s.groups[x.group]
	var p *partition
	if g != nil {
		p = g.partitions[id]
	}
	load = load && p == nil && !x.ended() && !wait.IsClosed(s.stopping)
	if load {
		var held fair.Holding
		err = s.bytes.Grow(&held, x.user, partitionBytes, 0)
		if err != nil {
			s.mu.Unlock()
			return nil, kerr.CoordinatorNotAvailable // the fetch serves its other partitions, and the next one tries again
		}
		p = newPartition(s, x.group, id, replica, epoch)
		p.held, p.user = held, x.user
		s.ensureGroup(x.group).partitions[id] = p
	}
	s.mu.Unlock()
	if p != nil && x.sessionless {
		p.linger()
	}
	switch {
	case load:
		p.load()
	case p == nil && x.sessionless && !wait.IsClosed(s.stopping):
		return nil, errNotLoaded
	case p == nil:
		return nil, kerr.NotLeaderForPartition // the locks have ended with an earlier share partition
	case p.replica != replica || p.leaderEpoch != epoch:
		p.close(kerr.NotLeaderForPartition)
	}
	return p, nil
}

// remove forgets a share partition, and reports whether it did. With onlyIfUnused, it does so only if the group has no
// session. partition.mu must be held.
func (s *Service) remove(p *partition, onlyIfUnused bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.groups[p.key.Group]
	if g == nil || g.partitions[p.id] != p || onlyIfUnused && len(g.sessions) > 0 {
		return false
	}
	delete(g.partitions, p.id)
	s.bytes.Release(&p.held)
	s.removeIfEmpty(p.key.Group, g)
	return true
}

// ensureGroup returns a group, to which the caller must add a session or a share partition. Service.mu must be held.
func (s *Service) ensureGroup(id string) *group {
	if s.groups[id] == nil {
		s.groups[id] = &group{sessions: map[sessionKey]*session{}, partitions: map[election.PartitionID]*partition{}}
	}
	return s.groups[id]
}

func (s *Service) removeIfEmpty(id string, g *group) {
	if len(g.sessions) == 0 && len(g.partitions) == 0 {
		delete(s.groups, id)
	}
}

// Refusals returns the latest refusal at each limit on share sessions.
func (s *Service) Refusals() []fair.Refusal {
	return []fair.Refusal{s.slots.LastRefusal(), s.bytes.LastRefusal()}
}
