package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"millrace/bench/load/measure"
)

// options holds the command-line flags.
type options struct {
	kind      string
	broker    string
	pids      []int
	mode      string
	name      string // of the stream or queue
	size      int
	records   int64
	queues    int
	consumers int
	rate      float64
	maxTime   time.Duration
	cut       bool
}

// modes maps each --mode to its implementation.
var modes = map[string]func(*options, context.Context, io.Writer) error{
	"e2e": (*options).endToEnd, "share": (*options).share, "priority": (*options).share,
	"job": (*options).endToEnd, "create": (*options).createQueues,
}

func main() {
	measure.SpareCollector()
	o, err := parseOptions(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		os.Exit(2)
	}
	if err == nil {
		err = modes[o.mode](o, context.Background(), os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "mqload:", err)
		os.Exit(1)
	}
}

func parseOptions(args []string) (*options, error) {
	var o options
	var pids string
	f := flag.NewFlagSet("mqload", flag.ContinueOnError)
	f.StringVar(&o.kind, "kind", "nats", "nats | rabbitmq | rabbitmq-stream")
	f.StringVar(&o.broker, "brokers", "127.0.0.1:24222", "address of the broker")
	f.StringVar(&pids, "broker-pid", "", "comma-separated PIDs of the broker, for measuring its CPU time and memory")
	f.StringVar(&o.mode, "mode", "e2e", "e2e (produce and consume concurrently) | share (fill a RabbitMQ quorum queue, then acknowledge its messages) | priority (the same with a classic priority queue) | job (e2e on a quorum queue, whose consumer takes and acknowledges one message at a time) | create (make --topics quorum queues, and pass a message through each)")
	f.IntVar(&o.consumers, "consumers", 1, "number of workers of --mode share and priority")
	f.StringVar(&o.name, "topic", "load", "name of the stream or queue to create and later delete")
	f.IntVar(&o.queues, "topics", 1, "number of queues of --mode create")
	f.IntVar(&o.size, "size", 1024, "value size in bytes (at least 16)")
	f.Int64Var(&o.records, "records", 10_000, "records to produce and consume")
	f.Float64Var(&o.rate, "rate", 1000, "records per second; 0 is as fast as possible")
	f.DurationVar(&o.maxTime, "max-time", 2*time.Minute, "time limit of the phase")
	f.BoolVar(&o.cut, "cut", false, "report a partial result instead of an error when the phase reaches --max-time")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	for p := range strings.FieldsFuncSeq(pids, func(r rune) bool { return r == ',' }) {
		pid, err := strconv.Atoi(p)
		if err != nil {
			return nil, fmt.Errorf("--broker-pid: %w", err)
		}
		o.pids = append(o.pids, pid)
	}
	switch {
	case kinds[o.kind] == nil:
		return nil, fmt.Errorf("unknown --kind %q", o.kind)
	case modes[o.mode] == nil:
		return nil, fmt.Errorf("unknown --mode %q", o.mode)
	case o.mode != "e2e" && (o.kind != "rabbitmq" || o.consumers < 1):
		return nil, fmt.Errorf("--mode %s needs --kind rabbitmq and positive --consumers", o.mode)
	case o.size < 16 || o.records < 1:
		return nil, errors.New("--size must be at least 16 and --records must be positive")
	}
	return &o, nil
}
