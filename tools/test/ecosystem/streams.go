package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	// Each step has an order and a payment for one of joinKeys customers, stepMs after those of the step before. The
	// window joins an order with the same customer's payments of the previous, the same and the next turn.
	joinKeys = 7
	stepMs   = 100
	windowMs = 1000
)

// testStreams runs streams/CountAndJoin.java. One transaction covers both outputs, the repartition topic, the
// changelogs and the offsets.
func testStreams(ctx context.Context, e *environment) error {
	if err := e.cluster.createTopics(ctx, "lines", "counts", "orders", "payments", "joined"); err != nil {
		return err
	}
	counts, err1 := e.cluster.readOutput("counts")
	joined, err2 := e.cluster.readOutput("joined")
	app, err3 := e.start("streams", e.java("CountAndJoin", e.cluster.Bootstrap(), e.path("state"), fmt.Sprint(windowMs))...)
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	steps, err := e.runWithKills(ctx, app, counts, func(step int) error {
		order := record("orders", customer(step), fmt.Sprint("order", step))
		payment := record("payments", customer(step), fmt.Sprint("payment", step))
		order.Timestamp = e.begin.Add(time.Duration(step*stepMs) * time.Millisecond)
		payment.Timestamp = order.Timestamp
		return e.cluster.produce(ctx, record("lines", fmt.Sprint(step), strings.Join(words(step), " ")), order, payment)
	})
	if err != nil {
		return err
	}
	return errors.Join(counts.expect(ctx, wordCounts(steps)), joined.expect(ctx, joinedPairs(steps)))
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
