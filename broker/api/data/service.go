package data

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/readfilter"
	"millrace/broker/base/decompress"
	"millrace/broker/base/metrics/status"
	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/replication"
	"millrace/segment"
)

// Service handles the data-plane requests of one broker.
type Service struct {
	opts Options

	// serving is canceled by EndWaits. It ends the waits for other replicas.
	serving    context.Context
	endServing context.CancelFunc

	produceOps sync.Pool
	ackWaits   ackWaits
	produced   produceCounters

	newProducers producerAllowance

	refusals recentRefusals

	fetchBudget      *fair.Semaphore // limits the request bytes of large fetches in progress
	fetchBudgetShare int64           // the part of it that one user may hold
	resumePoints     resumePoints
	// filesPerFetch is the number of open files after which a fetch reads no further partitions.
	filesPerFetch int
	sessions      *sessionCache
	parked        purgatory
	cold          coldReads
	fetched       fetchCounters
	visible       readfilter.Reader
	copies        CopyBudget
}

// Metadata provides the current cluster image.
type Metadata interface {
	Image() *meta.Image
}

// Options configure a Service.
type Options struct {
	Replicas     *replica.Manager
	Metadata     Metadata
	Guard        Guard // nil allows everything
	Checker      *BatchChecker
	Traffic      *status.Traffic // counts bytes and records by topic
	LogDirs      int             // number of log dirs, which share the process's file descriptors
	SessionSlots int             // maximum number of fetch sessions
	SessionBytes int64           // their memory; 0 means no limit
	// AddToTransaction adds partitions to a transaction, or verifies that they were added. It does not block, and calls
	// done within a time limit, with a code for each partition.
	AddToTransaction func(t kmsg.AddPartitionsToTxnRequestTransaction, done func(kmsg.AddPartitionsToTxnResponseTransaction))
	// RaiseHold, if not nil, serves DeleteRecords on queues with delays. A hold keeps the messages that are still waiting from
	// being deleted, and RaiseHold moves it as far towards offset as it can without losing one. It blocks.
	RaiseHold func(ctx context.Context, p *replication.Partition, offset int64) error
	// Slots bound the batches that Fetch and ListOffsets decompress. nil means no limit.
	Slots  *decompress.Slots
	Filter Filter // nil hides nothing
	// FetchBudgetBytes limits the total request size of the large fetches in progress. The default is 8 MiB.
	FetchBudgetBytes int64
	// CopyBudgetBytes limits the unsent batches that Fetch and ShareFetch have copied. The default is 64 MiB.
	CopyBudgetBytes int64
	BadRequests     BadRequestLog
	Now             func() time.Time
	// ClusterTime returns the time that is stored in batches, and by which records expire.
	ClusterTime func() time.Time
}

// New returns a Service that is ready for requests.
func New(o Options) *Service {
	o.Filter = cmp.Or[Filter](o.Filter, noFilter{})
	s := &Service{
		opts:          o,
		parked:        purgatory{timers: map[*time.Timer]struct{}{}},
		visible:       readfilter.Reader{Slots: o.Slots},
		filesPerFetch: segment.MaxFilesPerReader(o.LogDirs),
		sessions:      newSessionCache(o.SessionSlots, o.SessionBytes),
	}
	s.produceOps.New = func() any { return &produceOp{s: s, checker: s.newChecker()} }
	s.copies = CopyBudget{limit: int(cmp.Or(o.CopyBudgetBytes, 64<<20)), byConn: map[*server.Conn]int{}}
	s.serving, s.endServing = context.WithCancel(context.Background())
	fetchBudgetBytes := cmp.Or(o.FetchBudgetBytes, 8<<20)
	s.fetchBudgetShare = fetchBudgetBytes - fetchBudgetBytes/4
	s.fetchBudget = fair.NewSemaphore(fetchBudgetBytes, s.fetchBudgetShare)
	return s
}

// EndWaits answers all parked fetches with the data available, and stops later fetches from parking. It also ends
// the waits of DeleteRecords, ListOffsets and verifications. Call it before draining connections: clients may be willing
// to wait much longer than a shutdown may take.
func (s *Service) EndWaits() {
	s.parked.Close()
	s.endServing()
}

// Serving returns a context that EndWaits cancels.
func (s *Service) Serving() context.Context { return s.serving }

// Close waits for cold reads to end. All requests must have been answered or dropped with their connections.
func (s *Service) Close() { s.cold.running.Wait() }
