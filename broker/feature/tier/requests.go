package tier

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/cost"
	"millrace/broker/base/extension"
	"millrace/broker/feature/tier/backup"
	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/store"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/feature/tier/tiers"
	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/net/wire"
)

// NodeCall is the request between brokers.
var NodeCall = extension.Call[nodeQuery, nodeAnswer]{Type: 119, Needs: extension.OnlyBrokers}

// nodeQuery is what one broker asks another. Without a field it asks for a summary.
type nodeQuery struct {
	Probe bool                 `json:"probe,omitempty"`
	Topic string               `json:"topic,omitempty"`
	Flush *backup.FlushRequest `json:"flush,omitempty"`
	// Owner asks the broker to check the store, once it knows the owner with that number, and to name its first key and its place.
	Owner int64 `json:"owner,omitempty"`
	// Version asks the broker to answer once its metadata has that version.
	Version int64 `json:"version,omitempty"`
}

type nodeAnswer struct {
	Node       tiers.Node         `json:"node,omitzero"`
	Pending    *tiers.Progress    `json:"pending,omitempty"` // only from the supervisor
	Partitions []tiers.Partition  `json:"partitions,omitempty"`
	Flush      backup.FlushAnswer `json:"flush,omitzero"`
	Key        format.KeyID       `json:"key,omitempty"`
	Place      string             `json:"place,omitempty"`
}

// askTimeout bounds the wait for a broker that hangs, and nodeTimeout that broker's wait for the store.
const askTimeout, nodeTimeout = 4 * time.Second, 3 * time.Second

func explain(err error) extension.Refusal {
	refusal := extension.CodeOr(kerr.KafkaStorageError)(err)
	refusal.Message = text(err)
	if own, ok := errors.AsType[*wire.Error](err); ok {
		refusal.Message = own.Message
	}
	return refusal
}

// Handlers returns the handlers of all requests about tiered storage and backups.
func (s *Service) Handlers() []extension.Handler {
	return []extension.Handler{
		inTurn(s, tiers.StatusCall, s.answerStatus),
		inTurn(s, tiers.TopicCall, s.answerTopic),
		inTurn(s, tiers.CommandCall, s.answerCommand),
		NodeCall.Serve(explain, func(_ *extension.Request, q nodeQuery) (nodeAnswer, error) { return s.answerLocally(s.ctx, q) }),
	}
}

func (s *Service) answerLocally(ctx context.Context, q nodeQuery) (a nodeAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	switch {
	case !s.started.Load():
		err = kerr.BrokerNotAvailable
	case q.Flush != nil && s.opts.Config.URL == "":
		err = errNoStore
	case q.Flush != nil:
		a.Flush = s.answerFlush(ctx, *q.Flush)
	case q.Owner > 0:
		s.awaitImage(ctx, func(im *meta.Image) bool { return state.OwnerOf(im).Number >= q.Owner })
		_, err = s.checkOwner(ctx)
		a.Key, a.Place = s.bucket.Keys.Current(), s.opts.Place
		if missing := lacksKey(s.opts.Image(), s.bucket.Keys); missing != nil && !hasNoObjects(s.opts.Image()) {
			err = missing // a key that has replaced the cluster's must not be adopted
		}
	case q.Version > 0:
		s.awaitImage(ctx, func(im *meta.Image) bool { return im.Version >= q.Version })
	case q.Topic != "":
		a.Partitions = s.describePartitions(q.Topic)
	default:
		a.Node, a.Pending = s.describeNode(), s.backups.Progress()
		a.Node.NoStore = s.opts.Config.URL == ""
		if o := state.OwnerOf(s.opts.Image()); q.Probe && a.Node.Problem == "" && o.Key == "" {
			a.Node.Problem = text(s.awaitWritable(ctx))
		}
		if q.Probe && a.Node.Problem == "" {
			a.Node.Problem = text(probe(ctx, s.bucket.Store, state.OwnerOf(s.opts.Image()).Dir+"/"))
		}
	}
	return a, err
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return strings.ReplaceAll(fmt.Sprintf("%.1000s", err), "\n", "; ") // of errors.Join
}

// probe writes, reads, lists and deletes an object in a directory of a store.
func probe(ctx context.Context, s store.Store, dir string) error {
	name := dir + "probe/" + rand.Text()
	if err := s.Put(ctx, name, []byte(name)); err != nil {
		return err
	}
	data, err := s.Get(ctx, name, 1, int64(len(name)-2))
	if err == nil && !bytes.Equal(data, []byte(name[1:len(name)-1])) {
		err = errors.New("a read of a range has returned other bytes than were written")
	}
	names, listErr := s.List(ctx, dir+"probe/")
	if listErr == nil && !slices.Contains(names, name) {
		listErr = errors.New("a listing lacks an object that was just written")
	}
	return cmp.Or(err, listErr, s.Delete(ctx, name))
}

func (s *Service) ask(ctx context.Context, broker int32, q nodeQuery) (a nodeAnswer, err error) {
	if broker == s.opts.Image().NodeID {
		return s.answerLocally(ctx, q)
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	a, responded, err := NodeCall.AskPeer(ctx, s.opts.Call, broker, "", q)
	if !responded {
		return a, fmt.Errorf("it has not answered: %w", err)
	}
	return a, err
}

// askBrokers sends a query to each active broker, and calls answered with one result at a time.
func (s *Service) askBrokers(ctx context.Context, q nodeQuery, answered func(broker int32, a nodeAnswer, err error)) {
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, broker := range s.opts.Image().ActiveBrokers() {
		asking.Go(func() {
			a, err := s.ask(ctx, broker, q)
			mu.Lock()
			defer mu.Unlock()
			answered(broker, a, err)
		})
	}
	asking.Wait()
}

func (s *Service) flushOn(ctx context.Context, broker int32, q backup.FlushRequest) (backup.FlushAnswer, error) {
	a, err := s.ask(ctx, broker, nodeQuery{Flush: &q})
	return a.Flush, err
}

// inTurn serves a client's call within the client's share of the requests in progress.
func inTurn[Q, A any](s *Service, call extension.Call[Q, A], answer func(*extension.Request, Q) (A, error)) extension.Handler {
	return call.Serve(explain, func(r *extension.Request, q Q) (none A, _ error) {
		const partitionBytes = 1 << 10 // in the answer about a topic, with two copies of its JSON
		if t := s.opts.Image().Topic(r.Name); t != nil && !cost.TicketOf(r.Context()).Expect(len(t.Partitions)*partitionBytes) {
			return none, context.Canceled
		}
		if err := r.AwaitTurn(r.Context(), s.queries); err != nil {
			return none, err
		}
		return answer(r, q)
	})
}

func (s *Service) answerStatus(r *extension.Request, q tiers.Query) (tiers.Status, error) {
	im := s.opts.Image()
	status := describeCluster(im)
	status.Late = s.backupIsLate()
	if status.URL == "" && status.Directory == "" {
		status.Nodes = []tiers.Node{s.describeNode()}
		return status, nil
	}
	s.askBrokers(r.Context(), nodeQuery{Probe: q.Probe}, func(broker int32, a nodeAnswer, err error) {
		a.Node.ID, a.Node.Problem = broker, cmp.Or(text(err), a.Node.Problem)
		status.Nodes = append(status.Nodes, a.Node)
		if a.Pending != nil && status.Pending != nil && a.Pending.Number == status.Pending.Number {
			status.Pending.Partitions, status.Pending.Done, status.Pending.Problem = a.Pending.Partitions, a.Pending.Done, a.Pending.Problem
		}
	})
	slices.SortFunc(status.Nodes, func(a, b tiers.Node) int { return cmp.Compare(a.ID, b.ID) })
	return status, nil
}

func (s *Service) answerTopic(r *extension.Request, _ tiers.Query) (tiers.Topic, error) {
	im := s.opts.Image()
	t := im.Topic(r.Name)
	if t == nil {
		return tiers.Topic{}, kerr.UnknownTopicOrPartition
	}
	described := tiers.Topic{Tiered: state.IsTiered(t), Partitions: []tiers.Partition{}}
	if !described.Tiered && !state.HasObjects(im, t.ID) {
		return described, nil
	}
	s.askBrokers(r.Context(), nodeQuery{Topic: r.Name}, func(_ int32, a nodeAnswer, _ error) { // its partitions are left out
		described.Partitions = append(described.Partitions, a.Partitions...)
	})
	slices.SortFunc(described.Partitions, func(a, b tiers.Partition) int { return cmp.Compare(a.Index, b.Index) })
	described.Partitions = slices.CompactFunc(described.Partitions, func(a, b tiers.Partition) bool { return a.Index == b.Index })
	hasRemoteRecords := func(p tiers.Partition) bool { return p.LogStart < p.TieredEnd }
	described.Tiered = described.Tiered || slices.ContainsFunc(described.Partitions, hasRemoteRecords) // the brokers' default may have changed
	return described, nil
}

// answerCommand runs a command. One that has begun goes on if its client leaves.
func (s *Service) answerCommand(r *extension.Request, command tiers.Command) (outcome tiers.Outcome, err error) {
	ctx, cancel := context.WithTimeout(s.ctx, tiers.CommandTimeoutMs*time.Millisecond)
	defer cancel()
	switch {
	case s.opts.Config.URL == "":
		return outcome, &wire.Error{Code: kerr.InvalidConfig, Message: "the cluster has no store; set " + tierconfig.StoreURL +
			" on every node"}
	case command.Verb == tiers.Claim:
		err = s.claim(ctx)
	case command.Verb == tiers.List || command.Verb == tiers.Verify:
		return s.backups.Run(ctx, command)
	default:
		if err = s.awaitWritable(ctx); err == nil {
			outcome, err = s.backups.Run(ctx, command)
		}
	}
	if err == nil && !command.DryRun && command.Verb == tiers.Restore { // a broker that is behind would report it as complete
		s.askBrokers(ctx, nodeQuery{Version: s.opts.Image().Version}, func(int32, nodeAnswer, error) {})
	}
	if err == nil && !command.DryRun {
		s.opts.Logger.Info("backup command done", "command", command.Verb, "topics", len(outcome.Topics), "user", r.User().String())
	}
	return outcome, err
}

// awaitWritable gives a new cluster the time to confirm its store.
func (s *Service) awaitWritable(ctx context.Context) error {
	err := wait.ForSuccess(ctx, problemDelay+time.Second, 50*time.Millisecond, func(context.Context) error { return s.owner.problem(s.opts.Image(), s.bucket.Keys) })
	if err != nil {
		return cmp.Or(s.storeProblem(), err)
	}
	return nil
}
