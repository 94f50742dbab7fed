package main

import (
	"fmt"
	"math"
	"strconv"
	"time"
)

// work is what a load client does in one phase. Zero values are the client's defaults.
type work struct {
	mode       string // of bench/loadgen
	topics     int
	partitions int
	size       int // bytes of a record's value
	records    int64
	rate       float64 // records per second; 0 is as fast as possible
	producers  int
	consumers  int
	keys       int
	batchBytes int
	// replicas is the replication factor. Above 1, min.insync.replicas is 2.
	replicas int
	// verify reads the acknowledged records back after the phase.
	verify                  bool
	backoff, requestTimeout time.Duration
	fetchWait               time.Duration
	// fetchRecords, if positive, is the most records that a share consumer takes at once.
	fetchRecords int
	// raw selects the client that uses plain sockets and pre-encoded batches.
	raw bool
	// The next four fields are for that client.
	batchRecords, requestBatches, fanOut, maxLagBytes int
	compression                                       string
	tls                                               bool
	// maxTime limits the phase. If cut is set, reaching it yields a partial result instead of an error.
	maxTime time.Duration
	cut     bool
	// warmUp is the time at the start of the phase that is left out of its latencies.
	warmUp time.Duration
	// segmentBytes is the segment.bytes of the topics.
	segmentBytes int
	// features is the queue.features of the topics.
	features string
	// length is the sending time of the delay mode, and the measured time of the lateness mode.
	length time.Duration
	// rounds is how often RocketLoad repeats the work of a queue mode.
	rounds int
	// untilTold ends the phase when the client's standard input is closed.
	untilTold bool
}

const (
	// bufferBytes limits the unacknowledged data of all producers of a phase, at twice the Java producer's default. It
	// is shared so that more producers do not put more data in flight.
	bufferBytes = 64 << 20
)

// loadArgs returns the flags for bench/loadgen. bench/mqload accepts a subset of them.
func (w work) loadArgs(topic string) []string {
	args := []string{"--mode", w.mode, "--topic", topic}
	number := func(flag string, n int) {
		if n > 0 {
			args = append(args, "--"+flag, strconv.Itoa(n))
		}
	}
	duration := func(flag string, d time.Duration) {
		if d > 0 {
			args = append(args, "--"+flag, d.String())
		}
	}
	number("topics", w.topics)
	number("partitions", w.partitions)
	number("size", w.size)
	number("producers", w.producers)
	number("consumers", w.consumers)
	number("keys", w.keys)
	number("fetch-records", w.fetchRecords)
	number("batch-bytes", w.batchBytes)
	if w.records > 0 {
		args = append(args, "--records", strconv.FormatInt(w.records, 10))
	}
	if w.rate > 0 {
		args = append(args, "--rate", strconv.FormatFloat(w.rate, 'f', -1, 64))
	}
	if w.producers > 1 && !w.raw {
		number("buffer-bytes", bufferBytes)
	}
	if w.raw {
		args = append(args, "--raw")
		number("batch-records", w.batchRecords)
		number("request-batches", w.requestBatches)
		number("fan-out", w.fanOut)
		number("max-lag-bytes", w.maxLagBytes)
	}
	if w.compression != "" {
		args = append(args, "--compression", w.compression)
	}
	if w.replicas > 1 {
		args = append(args, "--rf", strconv.Itoa(w.replicas), "--topic-config", "min.insync.replicas=2")
	}
	if w.segmentBytes > 0 {
		args = append(args, "--topic-config", fmt.Sprint("segment.bytes=", w.segmentBytes))
	}
	if w.features != "" {
		args = append(args, "--topic-config", "queue.features="+w.features)
	}
	if w.verify {
		args = append(args, "--verify")
	}
	duration("backoff", w.backoff)
	duration("request-timeout", w.requestTimeout)
	duration("fetch-wait", w.fetchWait)
	duration("warm-up", w.warmUp)
	duration("length", w.length)
	duration("max-time", w.maxTime)
	if w.cut {
		args = append(args, "--cut")
	}
	if w.untilTold {
		args = append(args, "--until-eof")
	}
	return args
}

// rocketArgs returns the arguments for RocketLoad. In the produce mode, the number and size of batches in flight match
// those of raw producers with the same number of topics.
func (w work) rocketArgs(topic string) []string {
	args := []string{
		"mode=" + w.mode, "topic=" + topic, fmt.Sprint("size=", w.size), fmt.Sprint("records=", w.records),
		fmt.Sprint("maxtime=", int(math.Ceil(w.maxTime.Seconds()))),
	}
	if w.mode != "produce" {
		return append(args, fmt.Sprint("queues=", w.partitions), fmt.Sprint("rounds=", w.rounds), fmt.Sprint("inflight=", rocketTimerMessages),
			fmt.Sprint("lengthms=", w.length.Milliseconds()), fmt.Sprint("warmupms=", w.warmUp.Milliseconds()))
	}
	return append(args, fmt.Sprint("topics=", max(w.topics, 1)), fmt.Sprint("batch=", w.batchRecords), fmt.Sprint("inflight=", w.rocketBatches()))
}

// rocketTimerMessages is the number of timer messages in flight. RocketMQ does not take them in batches.
const rocketTimerMessages = 1000

// rocketBatches returns the number of batches in flight.
func (w work) rocketBatches() int { return rawRequests * max(w.requestBatches, 1) }

// rawRequests is how many requests four raw producers have in flight.
const rawRequests = 20
