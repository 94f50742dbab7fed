package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/internal/launch"
	"millrace/bench/internal/result"
)

const (
	// idClients is the number of connections that create IDs. Kafka serves one request at a time on each.
	idClients = 64
	// probedIDs is enough IDs to have some in each of the 50 partitions of __transaction_state.
	probedIDs = 500
	// loadPoll is the resolution of the load time.
	loadPoll = 10 * time.Millisecond
)

func transactionalID(i int) string { return fmt.Sprint("application-", i) }

// measureIDs creates many transactional IDs on a single node, and measures how it loads them after a clean restart.
func (s *transactionsSuite) measureIDs(ctx context.Context, n *nodes) error {
	if err := createIDs(ctx, n.addr, s.idCount); err != nil {
		return err
	}
	for round := 1; round <= n.b.o.rounds; round++ {
		if err := n.stop(); err != nil {
			return err
		}
		var answered, loaded time.Time
		began, probed := time.Now(), make(chan error, 1)
		go func() {
			var err error
			answered, loaded, err = awaitLoaded(ctx, n.addr, min(s.idCount, probedIDs))
			probed <- err
		}()
		pids, err := launch.StartAgain(ctx, n.program, n.dir, n.port, n.sets)
		if err != nil {
			return err
		}
		n.pids = pids
		if err := <-probed; err != nil {
			return err
		}
		usage, err := n.usage() // before the list below adds to it
		if err != nil {
			return err
		}
		list, err := ask[*kmsg.ListTransactionsResponse](ctx, n.addr, kmsg.NewPtrListTransactionsRequest())
		if err != nil {
			return err
		}
		if len(list.TransactionStates) != s.idCount {
			return fmt.Errorf("%d of %d transactional IDs are listed (error code %d)", len(list.TransactionStates), s.idCount, list.ErrorCode)
		}
		fmt.Fprintf(os.Stderr, "ids, round %d, %s: loaded %.2f s after the start\n", round, n.name, loaded.Sub(began).Seconds())
		for phase, from := range map[string]time.Time{"restart": began, "load": answered} {
			x := result.Phase{Phase: phase, Seconds: loaded.Sub(from).Seconds(), BrokerRSSMiB: usage.RSSMiB}
			if err := n.b.rows.add(row{Scenario: "ids", Peer: n.name, Round: round, Time: loaded, Phase: x}); err != nil {
				return err
			}
		}
	}
	return nil
}

func createIDs(ctx context.Context, addr string, count int) error {
	errs := make([]error, idClients)
	var running sync.WaitGroup
	for first := range idClients {
		cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
		if err != nil {
			return err
		}
		running.Go(func() {
			defer cl.Close()
			for i := first; i < count && errs[first] == nil; i += idClients {
				errs[first] = eventually(ctx, func(ctx context.Context) error {
					req := kmsg.NewPtrInitProducerIDRequest()
					req.TransactionalID, req.TransactionTimeoutMillis = new(transactionalID(i)), 60_000
					resp, err := req.RequestWith(ctx, cl)
					if err != nil {
						return err
					}
					return kerr.ErrorForCode(resp.ErrorCode)
				})
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// awaitLoaded returns the times at which a starting node first responds, and first describes the first count IDs.
func awaitLoaded(ctx context.Context, addr string, count int) (answered, loaded time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req := kmsg.NewPtrDescribeTransactionsRequest()
	for i := range count {
		req.TransactionalIDs = append(req.TransactionalIDs, transactionalID(i))
	}
	for ; ctx.Err() == nil; time.Sleep(loadPoll) {
		// A broker may hold DescribeTransactions until it has loaded the IDs.
		if answered.IsZero() {
			if _, err = ask[*kmsg.ApiVersionsResponse](ctx, addr, kmsg.NewPtrApiVersionsRequest()); err != nil {
				continue
			}
			answered = time.Now()
		}
		var resp *kmsg.DescribeTransactionsResponse
		if resp, err = ask[*kmsg.DescribeTransactionsResponse](ctx, addr, req); err != nil {
			continue
		}
		for _, t := range resp.TransactionStates {
			if t.ErrorCode != 0 {
				err = kerr.ErrorForCode(t.ErrorCode)
			}
		}
		if err == nil {
			return answered, time.Now(), nil
		}
	}
	return answered, loaded, fmt.Errorf("wait for the coordinator: %w: %w", ctx.Err(), err)
}
