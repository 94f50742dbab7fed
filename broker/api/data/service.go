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

	// serving is canceled by EndWaits. The waits for other replicas and for transaction coordinators end with it.
	serving    context.Context
	endServing context.CancelFunc

	produceOps   sync.Pool // of *produceOp, the state of one Produce request
	ackWaits     ackWaits  // times out the Produce requests that wait for acknowledgements
	produceStats produceCounters

	// newProducers lets each user start a few producers even while the logs refuse new ones for lack of memory.
	newProducers producerAllowance

	// refusals remembers the transient errors that idempotent producers have got. The batches that a producer had already
	// sent behind a refused one then get the same error, instead of an error about their sequence.
	refusals recentRefusals

	fetchBudget      *fair.Semaphore // limits the request bytes of large fetches in progress
	fetchBudgetShare int64           // the bytes of fetchBudget that one user may hold
	resumePoints     resumePoints    // the partition that the next full fetch of each connection reads first
	// maxFilesPerFetch is the number of open files after which a fetch reads no further partitions.
	maxFilesPerFetch int
	sessions         *sessionCache
	parkedFetches    purgatory // the fetches that wait for data
	coldFetches      coldReads // the fetches that have left their event loops to wait for the disk
	fetchStats       fetchCounters
	filteredReader   readfilter.Reader // scans partitions in which Options.Filter hides records from consumers
	copyBudget       CopyBudget        // bounds the memory of batches that Fetch must copy, for example to leave out hidden records
}

// Metadata provides the current cluster image.
type Metadata interface {
	Image() *meta.Image
}

// Options configure a Service.
type Options struct {
	Replicas     *replica.Manager
	Metadata     Metadata
	Guard        Guard // authorizes clients; nil allows everything
	Checker      *BatchChecker
	Traffic      *status.Traffic // counts bytes and records by topic
	LogDirs      int             // number of log dirs, which share the process's file descriptors
	SessionSlots int             // maximum number of fetch sessions
	SessionBytes int64           // maximum memory of all fetch sessions; 0 means no limit
	// AddToTransaction adds partitions to a transaction, or verifies that they were added. It does not block, and calls
	// done within a time limit, with a code for each partition.
	AddToTransaction func(t kmsg.AddPartitionsToTxnRequestTransaction, done func(kmsg.AddPartitionsToTxnResponseTransaction))
	// RaiseHold, if not nil, serves DeleteRecords on queues with delayed messages. Such a partition has a hold: an offset that
	// keeps the messages that are still delayed from being deleted. RaiseHold moves the hold as close to the given offset
	// as it can without losing such a message. It blocks.
	RaiseHold func(ctx context.Context, p *replication.Partition, offset int64) error
	// Slots bound how many batches Fetch and ListOffsets decompress at a time. nil means no limit.
	Slots  *decompress.Slots
	Filter Filter // decides which records are hidden from consumers; nil hides nothing
	// FetchBudgetBytes limits the total request size of the large fetches in progress, which are those whose requests
	// exceed largeFetchBytes. The default is 8 MiB.
	FetchBudgetBytes int64
	// CopyBudgetBytes limits the unsent batches that Fetch and ShareFetch have copied. The default is 64 MiB.
	CopyBudgetBytes int64
	BadRequests     BadRequestLog
	// Now returns the time for this broker's own bookkeeping, such as the age of fetch sessions.
	Now func() time.Time
	// ClusterTime returns the time on which the cluster agrees. It is stored in batches, and records expire by it.
	ClusterTime func() time.Time
}

// New returns a Service that is ready for requests.
func New(o Options) *Service {
	o.Filter = cmp.Or[Filter](o.Filter, noFilter{})
	s := &Service{
		opts:             o,
		parkedFetches:    purgatory{timers: map[*time.Timer]struct{}{}},
		filteredReader:   readfilter.Reader{Slots: o.Slots},
		maxFilesPerFetch: segment.MaxFilesPerReader(o.LogDirs),
		sessions:         newSessionCache(o.SessionSlots, o.SessionBytes),
	}
	s.produceOps.New = func() any { return &produceOp{s: s, checker: s.newCheckSession()} }
	s.copyBudget = CopyBudget{limitBytes: int(cmp.Or(o.CopyBudgetBytes, 64<<20)), heldByConn: map[*server.Conn]int{}}
	s.serving, s.endServing = context.WithCancel(context.Background())
	fetchBudgetBytes := cmp.Or(o.FetchBudgetBytes, 8<<20)
	s.fetchBudgetShare = fetchBudgetBytes - fetchBudgetBytes/4 // one user always leaves a quarter for the others
	s.fetchBudget = fair.NewSemaphore(fetchBudgetBytes, s.fetchBudgetShare)
	return s
}

// EndWaits answers all parked fetches with the data available, and stops later fetches from parking. It also ends the
// waits of DeleteRecords and ListOffsets, and those of Produce for a transaction coordinator. Call it before draining
// connections: clients may be willing to wait much longer than a shutdown may take.
func (s *Service) EndWaits() {
	s.parkedFetches.Close()
	s.endServing()
}

// Serving returns a context that EndWaits cancels.
func (s *Service) Serving() context.Context { return s.serving }

// Close waits for the fetches that read from disk (cold reads) to end. All requests must have been answered or dropped with
// their connections.
func (s *Service) Close() { s.coldFetches.running.Wait() }
