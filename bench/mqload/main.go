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
	broker    string
	pids      []int
	mode      string
	name      string // of the queue
	size      int
	records   int64
	consumers int
	rate      float64
	maxTime   time.Duration
}

// modes maps each --mode to its implementation.
var modes = map[string]func(*options, context.Context, io.Writer) error{
	"job": (*options).endToEnd, "share": (*options).share,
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
	f.StringVar(&o.broker, "brokers", "127.0.0.1:25672", "address of the broker")
	f.StringVar(&pids, "broker-pid", "", "comma-separated PIDs of the broker, for measuring its CPU time and memory")
	f.StringVar(&o.mode, "mode", "job", "job (take and acknowledge one message at a time) | share (fill the queue, then empty it)")
	f.IntVar(&o.consumers, "consumers", 1, "number of workers of --mode share")
	f.StringVar(&o.name, "topic", "load", "name of the queue to create and later delete")
	f.IntVar(&o.size, "size", 1024, "value size in bytes (at least 16)")
	f.Int64Var(&o.records, "records", 10_000, "records to produce and consume")
	f.Float64Var(&o.rate, "rate", 1000, "records per second; 0 is as fast as possible")
	f.DurationVar(&o.maxTime, "max-time", 2*time.Minute, "time limit of the phase")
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
	case modes[o.mode] == nil:
		return nil, fmt.Errorf("unknown --mode %q", o.mode)
	case o.consumers < 1:
		return nil, errors.New("--consumers must be positive")
	case o.size < 16 || o.records < 1:
		return nil, errors.New("--size must be at least 16 and --records must be positive")
	}
	return &o, nil
}
