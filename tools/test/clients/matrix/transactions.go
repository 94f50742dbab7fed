package matrix

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// transactionInput is the topic that the transactions of all clients read.
const transactionInput = "x-input"

// endings says how each transaction of a client ends. Each writes its ending as a record and reads one record of the
// input. Only a commit moves the group's offset, so the transactions read the offsets in wantInput.
var (
	endings   = []string{"commit", "abort", "fence", "commit"}
	wantInput = []int64{0, 1, 1, 1}
)

const commits = 2 // in endings

// transactions lets each client that has transactions run them, and then read the committed records of all.
func (m *matrix) transactions(ctx context.Context) error {
	names := []string{transactionInput}
	for _, c := range m.clients {
		names = append(names, transactionName(c))
	}
	if err := m.createTopics(ctx, 1, names...); err != nil {
		return err
	}
	if err := m.produceAndCommit(ctx, transactionInput, transactionInput); err != nil {
		return err
	}
	var mu sync.Mutex
	written := map[string][]int64{}
	m.eachClient(func(c client) {
		if !m.hasTransactions(c) {
			return
		}
		detail, run := "commit, abort, fencing, offsets", m.transact
		if c.argv == nil {
			detail, run = "commit", m.kcatTransact
		}
		err := run(ctx, c)
		m.report.cell("transactions "+c.name, detail, err)
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			written[transactionName(c)] = []int64{commits}
		}
	})
	m.eachClient(func(c client) {
		if !m.hasTransactions(c) {
			return
		}
		if slices.ContainsFunc(c.limits, func(l limit) bool { return l.oneAbort }) {
			m.report.cell("read_committed "+c.name, "its own transactions", m.readOneAbort(ctx, c))
		} else if len(written) > 0 {
			m.report.cell("read_committed "+c.name, fmt.Sprintf("the transactions of %d clients", len(written)), m.readCommitted(ctx, c, written))
		}
	})
	if m.login == nil { // the tool uses the plaintext listener
		m.report.cell("kafka-transactions", "list, describe, describe-producers, find-hanging, abort, force-terminate", m.transactionsTool(ctx))
	}
	return nil
}

// hasTransactions reports whether c can run transactions with the rights that it has in this run.
func (m *matrix) hasTransactions(c client) bool {
	return c.idempotent && !(m.restricted() && slices.ContainsFunc(c.limits, func(l limit) bool { return l.brokerTransactions }))
}

// transactionName is the name of a client's output topic, its group and its transactional ID.
func transactionName(c client) string { return "x-" + slug(c.name) }

// fencedError matches the clients' texts for PRODUCER_FENCED and INVALID_PRODUCER_EPOCH. sarama has none for the former.
var fencedError = regexp.MustCompile(`(?i)fenced|old epoch|invalid.?producer.?epoch|code = 90$`)

func (m *matrix) transactCommand(name string, endings ...string) map[string]any {
	return map[string]any{"op": "transact", "topic": transactionInput, "output": name, "group": name,
		"transactional_id": name, "endings": endings}
}

func (m *matrix) transact(ctx context.Context, c client) error {
	name := transactionName(c)
	var input []int64
	var refusal string
	err := m.runProgram(ctx, c, m.transactCommand(name, endings...), func(l line) {
		if l.Event == "fenced" {
			refusal = l.Error
		} else {
			input = append(input, l.Offset)
		}
	})
	switch {
	case err != nil:
		return err
	case !slices.Equal(input, wantInput):
		return fmt.Errorf("the transactions read the offsets %v, want %v", input, wantInput)
	case !fencedError.MatchString(refusal):
		return fmt.Errorf("the commit of the fenced producer got the error %q", refusal)
	}
	return m.checkTransactions(ctx, name)
}

// checkTransactions checks the group's offset, and that the aborted records are in the log for readers to skip.
func (m *matrix) checkTransactions(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, programLimit)
	defer cancel()
	cl, err := m.connect(kgo.ConsumeTopics(name))
	if err != nil {
		return err
	}
	defer cl.Close()
	var values []string
	for len(values) < len(endings) {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read %s after the records %q: %w", name, values, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	if !slices.Equal(values, endings) {
		return fmt.Errorf("read_uncommitted gives %q, want %q", values, endings)
	}
	var offsets kadm.OffsetResponses
	err = retry(func() (err error) { // the last marker may still be on its way
		offsets, err = kadm.NewClient(cl).FetchOffsets(kadm.RequireStable(ctx), name)
		return errors.Join(err, offsets.Error())
	})
	if got, _ := offsets.Lookup(transactionInput, 0); err == nil && got.At != commits {
		return fmt.Errorf("the group is at offset %d, want %d", got.At, commits)
	}
	return err
}

func (m *matrix) kcatTransact(ctx context.Context, c client) error {
	name := transactionName(c)
	_, err := runCommand(ctx, m.kcat("-P", "-t", name, "-X", "transactional.id="+name),
		[]byte(strings.Repeat("commit\n", commits)))
	return err
}

// readCommitted checks that c reads only the committed records. The last record of each topic is one of them.
func (m *matrix) readCommitted(ctx context.Context, c client, counts map[string][]int64) error {
	got := map[string][]string{}
	err := m.consume(ctx, c, "committed-"+slug(c.name), counts, consumeOptions{fetchBytes: 1 << 20, readCommitted: true}, func(topic string, _ int32, s seen) {
		got[topic] = append(got[topic], s.value)
	})
	want := slices.Repeat([]string{text([]byte("commit"))}, commits)
	for topic := range counts {
		if err == nil && !slices.Equal(got[topic], want) {
			err = fmt.Errorf("read %q from %s, want %q", got[topic], topic, want)
		}
	}
	return err
}

// readOneAbort is readCommitted on a new topic that has only one aborted transaction.
func (m *matrix) readOneAbort(ctx context.Context, c client) error {
	name := transactionName(c) + "-one-abort"
	if err := m.createTopics(ctx, 1, name); err != nil {
		return err
	}
	if err := m.runProgram(ctx, c, m.transactCommand(name, "commit", "abort", "commit"), func(line) {}); err != nil {
		return err
	}
	return m.readCommitted(ctx, c, map[string][]int64{name: {commits}})
}
