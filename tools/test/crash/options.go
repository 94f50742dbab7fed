package crash

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"time"

	"millrace/tools/test/rig"
)

// options holds the command-line flags.
type options struct {
	rig.BrokerRun
	command    string
	fileSystem string

	rounds     int
	producers  int
	partitions int
	minAlive   time.Duration
	maxAlive   time.Duration

	bigGB    float64
	bigLimit time.Duration
}

func parseOptions(args []string) (*options, error) {
	o := options{BrokerRun: rig.BrokerRun{Run: rig.Run{Name: "crash", Binary: rig.BuiltBinary, Seed: rand.Uint64()}}}
	f := o.Flags()
	f.StringVar(&o.command, "command", "", "command line of another broker, split at spaces, instead of --bin")
	f.StringVar(&o.fileSystem, "fs", "", "run the rounds on a new ext4 or xfs, and simulate a power loss with half of the kills; needs root")
	f.IntVar(&o.rounds, "rounds", 100, "number of times to kill the broker")
	f.IntVar(&o.producers, "producers", 4, "idempotent producers")
	f.IntVar(&o.partitions, "partitions", 4, "partitions of the topic")
	f.DurationVar(&o.minAlive, "min-alive", 100*time.Millisecond, "shortest time between serving and the next kill")
	f.DurationVar(&o.maxAlive, "max-alive", 2*time.Second, "longest time between serving and the next kill")
	f.Float64Var(&o.bigGB, "big-log-gb", 1, "size of the log (10^9 bytes) for the restart check; 0 skips the check")
	f.DurationVar(&o.bigLimit, "big-log-limit", time.Second, "time limit for the restart with the large log")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if o.rounds < 0 || o.producers < 1 || o.partitions < 1 || o.minAlive < 0 || o.maxAlive < o.minAlive {
		return nil, errors.New("need --rounds >= 0, --producers >= 1, --partitions >= 1 and 0 <= --min-alive <= --max-alive")
	}
	if o.command != "" && (o.Listen == "" || o.fileSystem != "") {
		return nil, errors.New("--command needs --listen, and excludes --fs")
	}
	return &o, rig.FindPorts(&o.Listen, &o.HTTP)
}

// broker returns the process under test, with its data and its output in dir.
func (o *options) broker(dir string) *rig.Broker {
	if o.command != "" {
		return rig.NewCommand(o.command, filepath.Join(dir, "server.log"), o.Listen)
	}
	return o.NewBroker(filepath.Join(dir, "data"), dir)
}
