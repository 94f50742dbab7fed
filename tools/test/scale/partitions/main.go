package partitions

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"millrace/tools/test/rig"
)

// options are the flags.
type options struct {
	rig.Run
	port                  int
	topics, per           int // partitions of the first scenario
	write                 int // number of those partitions to write to
	all                   int // partitions of the second scenario
	strict                bool
	cleanLimit, killLimit time.Duration
	allLimit              time.Duration
	createLimit           time.Duration
}

// Main runs the suite.
func Main() { rig.Main(parseOptions, run) }

func parseOptions(args []string) (*options, error) {
	o := options{Run: rig.Run{Name: "partitions", Binary: rig.BuiltBinary, Dir: ".cache/partitions"}}
	f := o.Flags()
	f.StringVar(&o.Binary, "binary", o.Binary, "the same as --bin")
	f.IntVar(&o.port, "port", 21650, "broker port; HTTP uses the next port")
	f.IntVar(&o.topics, "topics", 1000, "number of topics in the first scenario")
	f.IntVar(&o.per, "per-topic", 100, "partitions per topic in the first scenario")
	f.IntVar(&o.write, "write", 1000, "number of partitions to write to, at least one per topic")
	f.IntVar(&o.all, "all", 4096, "number of single-partition topics in the second scenario, all written to")
	f.DurationVar(&o.cleanLimit, "clean-limit", 20*time.Second, "target time for a clean start")
	f.DurationVar(&o.killLimit, "kill-limit", 60*time.Second, "target time for a start after kill -9")
	f.DurationVar(&o.allLimit, "all-limit", time.Second, "target time for a clean start in the second scenario")
	f.DurationVar(&o.createLimit, "create-limit", time.Minute, "target time for creating all partitions")
	f.BoolVar(&o.strict, "strict", false, "fail if a target is missed")
	return &o, f.Parse(args)
}

func run(ctx context.Context, o *options) error {
	r := &report{}
	err := errors.Join(o.idle(ctx, r), o.written(ctx, r))
	if err == nil && r.missed > 0 {
		fmt.Printf("%d targets missed\n", r.missed)
		if o.strict {
			err = errors.New("targets missed")
		}
	}
	return err
}

// broker prepares a broker with an empty log dir.
func (o *options) broker(name string) (*node, error) {
	dir := filepath.Join(o.Dir, name)
	if err := os.RemoveAll(dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	addr := fmt.Sprintf("127.0.0.1:%d", o.port)
	b := rig.NewBroker(o.Binary, filepath.Join(dir, "data"), filepath.Join(dir, "broker.log"), addr, fmt.Sprintf("127.0.0.1:%d", o.port+1), nil)
	return &node{Broker: b, dir: dir}, nil
}

// close ends the broker and removes its data.
func (o *options) close(n *node) error {
	err := n.Kill()
	if !o.Keep {
		err = errors.Join(err, os.RemoveAll(n.dir))
	}
	return err
}

// idle is the first scenario: very many partitions, some of them written.
func (o *options) idle(ctx context.Context, r *report) (err error) {
	n, err := o.broker("idle")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, o.close(n)) }()
	fmt.Printf("%d topics of %d partitions, %d partitions written\n", o.topics, o.per, o.write)
	if _, err := n.StartServing(ctx, "", 0); err != nil {
		return err
	}
	took, err := n.create(o.topics, o.per)
	if err != nil {
		return n.Explain(err)
	}
	r.duration("create", took, o.createLimit)
	each := max(o.write/o.topics, 1)
	write := func(round int64) error {
		took, err := n.write(o.topics, min(each, o.per), round)
		if err != nil {
			return n.Explain(err)
		}
		r.duration("write one batch to each partition, sequentially", took, 0)
		return nil
	}
	if err := write(0); err != nil {
		return err
	}
	if err := n.resources(r, "after writing"); err != nil {
		return err
	}
	begin := time.Now()
	if err := n.Stop(ctx); err != nil {
		return err
	}
	r.duration("clean stop", time.Since(begin), 0)
	if took, err = n.StartServing(ctx, topicName(0), o.per); err != nil {
		return err
	}
	r.duration("clean start to serving", took, o.cleanLimit)
	if err := n.resources(r, "after the restart"); err != nil {
		return err
	}
	if took, worst, err := n.metadata(o.topics * o.per); err != nil {
		return n.Explain(err)
	} else {
		r.duration("metadata of all topics", took, 0)
		r.duration("max latency on other connections meanwhile", worst, 0)
	}
	if err := write(1); err != nil {
		return err
	}
	if err := n.Kill(); err != nil {
		return err
	}
	if took, err = n.StartServing(ctx, topicName(0), o.per); err != nil {
		return err
	}
	r.duration("start after kill -9 to serving", took, o.killLimit)
	if err := n.resources(r, "after the restart"); err != nil {
		return err
	}
	return write(2)
}

// written is the second scenario: every partition was written.
func (o *options) written(ctx context.Context, r *report) (err error) {
	n, err := o.broker("written")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, o.close(n)) }()
	fmt.Printf("%d topics of one partition, all written\n", o.all)
	if _, err := n.StartServing(ctx, "", 0); err != nil {
		return err
	}
	if _, err := n.create(o.all, 1); err != nil {
		return n.Explain(err)
	}
	if _, err := n.write(o.all, 1, 0); err != nil {
		return n.Explain(err)
	}
	if err := n.resources(r, "after writing"); err != nil {
		return err
	}
	begin := time.Now()
	if err := n.Stop(ctx); err != nil {
		return err
	}
	r.duration("clean stop", time.Since(begin), 0)
	took, err := n.StartServing(ctx, topicName(o.all-1), 1)
	if err != nil {
		return err
	}
	r.duration("clean start to serving", took, o.allLimit)
	if err := n.resources(r, "after the restart"); err != nil {
		return err
	}
	if _, err := n.write(o.all, 1, 1); err != nil {
		return n.Explain(err)
	}
	if err := n.Kill(); err != nil {
		return err
	}
	if took, err = n.StartServing(ctx, topicName(o.all-1), 1); err != nil {
		return err
	}
	r.duration("start after kill -9 to serving", took, 0)
	_, err = n.write(o.all, 1, 2)
	return err
}
