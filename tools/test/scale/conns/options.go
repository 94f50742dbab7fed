package conns

import (
	"errors"
	"flag"
	"time"
)

// options holds the command-line flags.
type options struct {
	peer      string
	dir       string
	port      int
	sets      []string
	idle      int
	busy      int
	duration  time.Duration
	rssMB     float64
	sources   int
	perWorker int

	// The options of a worker process.
	worker bool
	addr   string
	first  int
}

func parseOptions(args []string) (*options, error) {
	var o options
	f := flag.NewFlagSet("conns", flag.ContinueOnError)
	f.StringVar(&o.peer, "peer", "millrace", "broker to start, by its name in bench/peers")
	f.StringVar(&o.dir, "dir", ".cache/conns", "directory for the broker's data")
	f.IntVar(&o.port, "port", 16092, "broker port")
	f.Func("set", "broker setting as KEY=VALUE; may be repeated", func(s string) error { o.sets = append(o.sets, s); return nil })
	f.IntVar(&o.idle, "idle", 10_000, "number of idle connections")
	f.IntVar(&o.busy, "busy", 200, "number of busy connections")
	f.DurationVar(&o.duration, "duration", 20*time.Second, "how long to run the busy connections")
	f.Float64Var(&o.rssMB, "rss-mb", 400, "limit on the broker's peak resident memory, in MB")
	f.IntVar(&o.sources, "sources", 4, "number of source addresses, starting at 127.0.0.2")
	f.IntVar(&o.perWorker, "per-worker", 5000, "idle connections per worker process")
	f.BoolVar(&o.worker, "worker", false, "internal: run as a worker that holds idle connections")
	f.StringVar(&o.addr, "addr", "", "internal: broker address for a worker")
	f.IntVar(&o.first, "first", 0, "internal: index of a worker's first connection")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if o.idle < 0 || o.busy < 0 || o.sources < 1 || o.sources > 250 || o.perWorker < 1 {
		return nil, errors.New("--idle and --busy must not be negative, --sources must be 1 to 250, and --per-worker must be positive")
	}
	return &o, nil
}
