package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"millrace/bench/load/launch"
	"millrace/tools/test/rig/defaults"
)

// gapTarget is the time within which every client of Millrace is to go on.
const gapTarget = 10 * time.Second

// The products that the benchmark measures.
const (
	millrace = "millrace"
	kafka    = "kafka"
)

type benchmarkOptions struct {
	enabled  bool
	duration time.Duration
	products []string
}

func (b *benchmarkOptions) declare(f *flag.FlagSet) {
	f.BoolVar(&b.enabled, "benchmark", false, "instead of running schedules, measure how long single faults stop librdkafka's clients; needs --bin")
	f.DurationVar(&b.duration, "benchmark-duration", time.Minute, "how long each fault of --benchmark lasts")
	b.products = []string{millrace, kafka}
	f.Func("benchmark-only", "measure only this product: millrace or kafka", func(product string) error {
		if product != millrace && product != kafka {
			return errors.New("want millrace or kafka")
		}
		b.products = []string{product}
		return nil
	})
}

// runBenchmark measures each fault with each product, on a new cluster every time, and prints a table.
func runBenchmark(ctx context.Context, o options, dir string) error {
	clusterID, err := prepareBenchmark(ctx, o, dir)
	if err != nil {
		return err
	}
	measured := map[benchmarkFault]map[string]gaps{}
	for i, fault := range benchmarkFaults {
		measured[fault] = map[string]gaps{}
		for _, product := range o.benchmark.products {
			if ctx.Err() != nil {
				break
			}
			fmt.Printf("measuring %s: %s\n", product, fault)
			m := &measurement{Product: product, Fault: fault, KafkaClusterID: clusterID}
			j := job{Dir: filepath.Join(dir, fmt.Sprint(product, i+1)), Binary: o.Binary, Namespaces: true, Disks: true, Measurement: m}
			r := j.run(ctx)
			if r.Failure != "" {
				err = errors.Join(err, fmt.Errorf("%s, %s: %s", product, fault, firstLines(r.Failure)))
				continue
			}
			measured[fault][product] = r.Gaps
		}
	}
	printGaps(measured)
	return errors.Join(err, context.Cause(ctx))
}

// prepareBenchmark checks the machine, and returns an ID for Kafka's clusters. The script installs Kafka if necessary,
// which it cannot do in a job's network namespace.
func prepareBenchmark(ctx context.Context, o options, dir string) (kafkaClusterID string, err error) {
	switch {
	case o.Binary == "":
		return "", errors.New("--benchmark needs --bin, because the tester's own build has expensive assertions")
	case !namespacesWork() || !disksWork(dir):
		return "", errors.New("--benchmark needs root, nftables and loop devices")
	case !slices.Contains(o.benchmark.products, kafka):
		return "", nil
	}
	cmd := exec.CommandContext(ctx, launch.Script, "kafka-tool", "kafka-storage", "random-uuid")
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	words := strings.Fields(string(output))
	if err != nil || len(words) == 0 {
		return "", errors.Join(errors.New("failed to get a cluster ID from Kafka's storage tool"), err)
	}
	return words[len(words)-1], nil
}

func printGaps(measured map[benchmarkFault]map[string]gaps) {
	fmt.Printf("\nThree nodes, librdkafka with default settings. The longest time without progress in seconds; the target is under %v.\n\n", gapTarget)
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "fault\tclient\tmillrace\tkafka\tverdict")
	for _, fault := range benchmarkFaults {
		for _, role := range defaults.Roles {
			own := measured[fault][millrace][role]
			fmt.Fprintf(table, "%s\t%s\t%v\t%v\t%s\n", fault, role, own, measured[fault][kafka][role], own.verdict())
		}
	}
	table.Flush()
}
