package ecosystem

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"millrace/bench/load/launch"
)

const (
	// Each step has an order and a payment for one of joinKeys customers, stepMs after those of the step before. The
	// window joins an order with the same customer's payments of the previous, the same and the next turn.
	joinKeys = 7
	stepMs   = 100
	windowMs = 1000
)

// countAndJoin is a running instance of streams/CountAndJoin.java, with the application's input and output.
// One transaction covers both outputs, the repartition topic, the changelogs and the offsets.
type countAndJoin struct {
	env            *environment
	app            *launch.Process
	counts, joined *output
	steps          int // of input so far
}

// runCountAndJoin starts the first instance, kills the brokers and the instance, and checks the output.
func (e *environment) runCountAndJoin(ctx context.Context, name string, settings ...string) (*countAndJoin, error) {
	if err := e.cluster.createTopics(ctx, "lines", "counts", "orders", "payments", "joined"); err != nil {
		return nil, err
	}
	counts, err1 := e.cluster.readOutput("counts")
	joined, err2 := e.cluster.readOutput("joined")
	app, err3 := e.startCountAndJoin(name, settings...)
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, err
	}
	s := &countAndJoin{env: e, app: app, counts: counts, joined: joined}
	if _, err := e.runWithKills(ctx, app, counts, func(int) error { return s.produceStep(ctx) }); err != nil {
		return nil, err
	}
	return s, s.checkOutput(ctx)
}

func (e *environment) startCountAndJoin(name string, settings ...string) (*launch.Process, error) {
	command := e.java("CountAndJoin", e.cluster.Bootstrap(), e.path(name+"-state"), fmt.Sprint(windowMs))
	return e.start(name, append(command, settings...)...)
}

func (s *countAndJoin) produceStep(ctx context.Context) error {
	step := s.steps
	s.steps++
	order := record("orders", customer(step), fmt.Sprint("order", step))
	payment := record("payments", customer(step), fmt.Sprint("payment", step))
	order.Timestamp = s.env.begin.Add(time.Duration(step*stepMs) * time.Millisecond)
	payment.Timestamp = order.Timestamp
	return s.env.cluster.produce(ctx, record("lines", fmt.Sprint(step), strings.Join(words(step), " ")), order, payment)
}

// runSteps produces n more steps of input and checks the output.
func (s *countAndJoin) runSteps(ctx context.Context, n int) error {
	for range n {
		if err := s.produceStep(ctx); err != nil {
			return err
		}
	}
	return s.checkOutput(ctx)
}

func (s *countAndJoin) checkOutput(ctx context.Context) error {
	return errors.Join(s.counts.expect(ctx, wordCounts(s.steps)), s.joined.expect(ctx, joinedPairs(s.steps)))
}

func words(step int) []string {
	return []string{"the", fmt.Sprint("adjective", step%5), fmt.Sprint("noun", step%23)}
}

func customer(step int) string { return fmt.Sprint("customer", step%joinKeys) }

// wordCounts returns every update of every word's count.
func wordCounts(steps int) (updates []string) {
	count := map[string]int{}
	for step := range steps {
		for _, word := range words(step) {
			count[word]++
			updates = append(updates, fmt.Sprintf("%s=%d", word, count[word]))
		}
	}
	return updates
}

func joinedPairs(steps int) (pairs []string) {
	const reach = windowMs / stepMs
	for order := range steps {
		for payment := max(order-reach, 0); payment <= min(order+reach, steps-1); payment++ {
			if customer(order) == customer(payment) {
				pairs = append(pairs, fmt.Sprintf("%s=order%d+payment%d", customer(order), order, payment))
			}
		}
	}
	return pairs
}
