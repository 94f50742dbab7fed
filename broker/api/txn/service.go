package txn

import (
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/fair"

	"github.com/twmb/franz-go/pkg/kerr"
)

// StateTopic is the internal topic that stores the state of transactional IDs.
const StateTopic = meta.TransactionState

// Options configures a Service. All fields are required.
type Options struct {
	coordinator.Host
	Config            config.Transactions
	OffsetsPartitions func() int32 // returns the partition count with which __consumer_offsets would be created
	Listener          string       // the listener on which brokers reach each other
	Caller            coordinator.Caller
	ProducerIDs       *ProducerIDs
	Version           func() int16 // returns the cluster's transaction.version
	ExpiryMs          func() int64 // returns the time, in Unix milliseconds, that is used to expire IDs
	// RewrittenMs, if not nil, returns the cluster's time at which a topic last became a copy of another log, or 0.
	RewrittenMs func(topic string) int64
}

// Service is the transaction coordinator of one broker. See the package documentation.
type Service struct {
	*coordinator.Runtime[*shard]
	opts    Options
	log     *slog.Logger
	markers markerSender

	// Open transactions have a limit of their own, so that a user who can create no more IDs can still use the others.
	idBytes, openBytes fair.Ledger

	commits, aborts, timeouts atomic.Int64
}

// New returns a Service. It coordinates no transactions until Start is called.
func New(o Options) *Service {
	s := &Service{opts: o, log: o.Logger}
	s.idBytes = fair.Ledger{Name: config.TransactionalIDsMaxBytes, Size: o.Config.MaxIDBytes, Logger: o.Logger}
	s.openBytes = fair.Ledger{Name: "the memory for open transactions", Size: max(o.Config.MaxIDBytes, minOpenBytes), Logger: o.Logger}
	s.markers = markerSender{topics: o.Topics, listener: o.Listener, caller: o.Caller, log: o.Logger, after: runAfter, id: rand.Uint64()}
	s.Runtime = coordinator.NewRuntime(coordinator.Options{
		Topic: StateTopic, Partitions: o.Config.TopicPartitions, Overrides: o.Config.TopicOverrides(),
		NoOp: encodeRecord("", &absent, 0), // the empty ID cannot exist
		Host: o.Host,
	}, s.newShard)
	return s
}

func runAfter(delay time.Duration, f func()) {
	if delay == 0 {
		go f()
	} else {
		time.AfterFunc(delay, f)
	}
}

// Close stops the service. Waiting requests get NOT_COORDINATOR, and the next coordinator finishes the open
// transactions. Close can be called more than once.
func (s *Service) Close() {
	for sh := range s.EachLocked {
		sh.writeCompletions()
	}
	s.Runtime.Close()
}

func (s *Service) clusterVersion() int8 { return int8(s.opts.Version()) }

func validID(id string) bool { return id != "" && len(id) <= maxIDBytes }

// lockShard locks and returns the shard of an ID. If the ID cannot be served, lockShard takes no lock and returns the
// error for the client.
func (s *Service) lockShard(u fair.User, id string) (*shard, *kerr.Error) {
	if !validID(id) {
		return nil, kerr.InvalidRequest
	}
	return s.LockKey(u, id)
}

// lookup returns the committed state of an ID.
func (s *Service) lookup(id string) (metadata, *kerr.Error) {
	sh, err := s.lockShard(fair.Node, id)
	if err != nil {
		return absent, err
	}
	defer sh.Unlock()
	return sh.lookup(id), nil
}

// submit runs a request for an ID, after those that are waiting. It does not block.
func (s *Service) submit(id string, r *request) {
	sh, err := s.lockShard(r.user, id)
	if err != nil {
		r.answer(noProducer, err)
		return
	}
	defer sh.Unlock()
	t := sh.transaction(id)
	t.waiting = append(t.waiting, r)
	t.advance()
}

// errorCode returns the code of err. Clients that predate PRODUCER_FENCED get INVALID_PRODUCER_EPOCH in its place.
func errorCode(err *kerr.Error, knowsProducerFenced bool) int16 {
	switch {
	case err == nil:
		return 0
	case err == kerr.ProducerFenced && !knowsProducerFenced:
		return kerr.InvalidProducerEpoch.Code
	}
	return err.Code
}

// clientVersion returns the transaction version that a request implies.
func clientVersion(bumpsEpoch bool) int8 {
	if bumpsEpoch {
		return bumpingVersion
	}
	return 0
}

// Refusals returns the latest refusal at each limit on transactions.
func (s *Service) Refusals() []fair.Refusal {
	return []fair.Refusal{s.idBytes.LastRefusal(), s.openBytes.LastRefusal()}
}
