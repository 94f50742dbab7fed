package metadata

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"millrace/tools/test/rig"
)

// options are the flags.
type options struct {
	rig.Run
	brokers, perTopic int
	sizes             []int // numbers of partitions
}

// Main runs the suite.
func Main() { rig.Main(parseOptions, run) }

func parseOptions(args []string) (*options, error) {
	o := &options{Run: rig.Run{Name: "metadata"}, sizes: []int{10_000, 100_000, 1_000_000}}
	f := o.Flags()
	f.IntVar(&o.brokers, "brokers", 100, "number of brokers, at least 4")
	f.IntVar(&o.perTopic, "per-topic", 10, "partitions of each topic, at most 10,000")
	f.Func("partitions", "sizes of the cluster, separated by commas (default 10000,100000,1000000)", func(list string) error {
		o.sizes = nil
		for size := range strings.SplitSeq(list, ",") {
			n, err := strconv.Atoi(size)
			if err != nil {
				return err
			}
			o.sizes = append(o.sizes, n)
		}
		return nil
	})
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if o.brokers < 4 || o.perTopic < 1 || o.perTopic > partitionsPerRequest {
		return nil, fmt.Errorf("cannot simulate %d brokers with %d partitions in each topic", o.brokers, o.perTopic)
	}
	return o, nil
}

func run(ctx context.Context, o *options) error {
	t := &table{cells: map[string][]string{}}
	defer t.print(os.Stdout)
	return o.InDir(func(dir string) error {
		for _, size := range o.sizes {
			fmt.Printf("%d brokers, %d topics of %d partitions with %d replicas\n", o.brokers, size/o.perTopic, o.perTopic, replicationFactor)
			s := &simulation{options: o, ctx: ctx, table: t, dir: filepath.Join(dir, strconv.Itoa(size)), partitions: size}
			if err := s.run(); err != nil {
				return fmt.Errorf("%d partitions: %w", size, err)
			}
		}
		return nil
	})
}
