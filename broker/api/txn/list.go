package txn

import (
	"maps"
	"slices"
	"strings"

	"millrace/broker/base/config/pattern"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type listedTransaction = kmsg.ListTransactionsResponseTransactionState

// ListTransactions handles the ListTransactions request (key 66, versions 0-2). It lists the IDs that this broker
// coordinates and that pass all filters. While a partition is being loaded, it lists nothing.
func (s *Service) ListTransactions(c server.Client, req *kmsg.ListTransactionsRequest) *kmsg.ListTransactionsResponse {
	if req.TransactionalIDPattern == nil || *req.TransactionalIDPattern == "" {
		return s.list(req, func(string) bool { return true })
	}
	search, err := pattern.Begin(c.Context(), c.User(), *req.TransactionalIDPattern)
	if err != nil {
		return s.refusePattern(c, req, err)
	}
	resp := s.list(req, search.Match)
	if err := search.End(); err != nil {
		return s.refusePattern(c, req, err)
	}
	return resp
}

// refusePattern logs the limit that a pattern exceeds, because the response has no message.
func (s *Service) refusePattern(c server.Client, req *kmsg.ListTransactionsRequest, err error) *kmsg.ListTransactionsResponse {
	pattern.LogRefusal(s.log, c.User(), err)
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	resp.ErrorCode = kerr.InvalidRegularExpression.Code
	return resp
}

func (s *Service) list(req *kmsg.ListTransactionsRequest, matchesID func(string) bool) *kmsg.ListTransactionsResponse {
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	states, producers := setOf(req.StateFilters), setOf(req.ProducerIDFilters)
	nowMs := s.opts.ClusterTime().UnixMilli()
	var listed []listedTransaction
	for sh := range s.EachLocked {
		if sh.Ready() == kerr.CoordinatorLoadInProgress {
			resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code
			return resp
		}
		for id, m := range sh.ids {
			if (len(states) == 0 || states[m.state.String()]) && (len(producers) == 0 || producers[m.producerID]) &&
				(req.DurationFilterMillis < 0 || nowMs-m.startMs > req.DurationFilterMillis) {
				listed = append(listed, listedTransaction{TransactionalID: id, ProducerID: m.producerID, TransactionState: m.state.String()})
			}
		}
	}
	// The pattern may be slow, so it runs without a lock.
	resp.TransactionStates = slices.DeleteFunc(listed, func(t listedTransaction) bool { return !matchesID(t.TransactionalID) })
	slices.SortFunc(resp.TransactionStates, func(a, b listedTransaction) int { return strings.Compare(a.TransactionalID, b.TransactionalID) })
	for _, name := range kmsg.TransactionStateStrings() {
		delete(states, name)
	}
	resp.UnknownStateFilters = slices.Sorted(maps.Keys(states))
	return resp
}

func setOf[T comparable](values []T) map[T]bool {
	set := map[T]bool{}
	for _, v := range values {
		set[v] = true
	}
	return set
}

// Committing returns the producers of one partition of the transaction log whose commit is decided, but may still lack markers. It
// reports false unless this broker coordinates that partition.
func (s *Service) Committing(index int32) (producerIDs []int64, ok bool) {
	shards := s.Machines()
	if index < 0 || int(index) >= len(shards) {
		return nil, false
	}
	sh := shards[index]
	sh.Lock()
	defer sh.Unlock()
	if sh.Ready() != nil {
		return nil, false
	}
	for _, m := range sh.ids {
		if m.state == prepareCommit {
			producerIDs = append(producerIDs, m.producerID)
		}
	}
	return producerIDs, true
}
