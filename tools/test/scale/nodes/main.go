package nodes

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"millrace/tools/test/rig"
)

const voters = 3

// options are the flags.
type options struct {
	rig.Run
	nodes, topics, perTopic int
	port                    int
	memory                  string
	idle                    time.Duration
}

// Main runs the suite.
func Main() { rig.Main(parseOptions, run) }

func parseOptions(args []string) (*options, error) {
	o := &options{Run: rig.Run{Name: "nodes", Binary: rig.BuiltBinary}}
	f := o.Flags()
	f.IntVar(&o.nodes, "nodes", 30, "number of nodes, at least 4")
	f.IntVar(&o.topics, "topics", 3, "number of topics, each with one producer")
	f.IntVar(&o.perTopic, "per-topic", 100, "partitions of each topic")
	f.IntVar(&o.port, "port", 22000, "the first port; each node takes three")
	f.StringVar(&o.memory, "memory", "256MiB", "GOMEMLIMIT of each node")
	f.DurationVar(&o.idle, "idle", 10*time.Second, "how long the idle cluster is measured")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if o.nodes <= voters {
		return nil, fmt.Errorf("--nodes must be more than the %d voters", voters)
	}
	return o, nil
}

func run(ctx context.Context, o *options) error {
	return o.InDir(func(dir string) error {
		c, err := o.newCluster(dir)
		if err != nil {
			return err
		}
		t := &trial{options: o, cluster: c}
		err = t.run(ctx)
		return errors.Join(err, c.CheckRunning(), c.Kill())
	})
}

func (o *options) newCluster(dir string) (*rig.Cluster, error) {
	c, err := rig.NewCluster(o.Binary, dir, 0, nil)
	if err != nil {
		return nil, err
	}
	addr := func(node, i int) string { return fmt.Sprint("127.0.0.1:", o.port+3*node+i) }
	var quorum []string
	for i := range voters {
		quorum = append(quorum, fmt.Sprintf("%d@%s", i+1, addr(i, 2)))
	}
	for i := range o.nodes {
		roles, listeners := "broker", "PLAINTEXT://"+addr(i, 0)
		if i < voters {
			roles, listeners = "broker,controller", listeners+",CONTROLLER://"+addr(i, 2)
		}
		n := c.Add(addr(i, 0), addr(i, 1), "process.roles="+roles, "listeners="+listeners,
			"controller.listener.names=CONTROLLER", "controller.quorum.voters="+strings.Join(quorum, ","))
		n.RunUnder("env", "GOMEMLIMIT="+o.memory)
	}
	return c, nil
}
