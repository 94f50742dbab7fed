package conformance

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"millrace/bench/load/launch"
	"millrace/tools/test/conformance/kgosuite"
	"millrace/tools/test/conformance/oracle"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/logins"
)

// options are the flags.
type options struct {
	kafka, millrace string // addresses of brokers that run; empty to start one
	program         string // under test
	dir             string // this command's files
	run             string // probes or tests by name
	parallel        int    // probes at a time
	records         int    // per topic in the kgo suite
	nodes           int    // of Millrace
	verbose         bool
	secure          bool
	tiered          bool
	parts           []string // oracle or kgo; empty for both
	// security is set once a secured Millrace has been prepared.
	security *kgosuite.Security
}

// Main runs the suite.
func Main() { rig.Main(parseOptions, run) }

func parseOptions(args []string) (o options, err error) {
	f := flag.NewFlagSet("conformance", flag.ContinueOnError)
	f.StringVar(&o.kafka, "kafka", "", "HOST:PORT of a running Kafka 4.4 (default: start one)")
	f.StringVar(&o.millrace, "millrace", "", "HOST:PORT of a running Millrace (default: start one)")
	f.StringVar(&o.program, "bin", rig.BuiltBinary, "the program under test")
	f.StringVar(&o.program, "program", rig.BuiltBinary, "the same as --bin")
	f.StringVar(&o.dir, "dir", "tools/test/conformance", "directory containing differences.txt and kgo-allow.txt")
	f.StringVar(&o.run, "run", "", "run only probes or tests whose name matches this regular expression")
	f.IntVar(&o.parallel, "parallel", 6, "number of probes to run concurrently")
	f.IntVar(&o.records, "records", 20000, "records per test of the kgo suite (its own default of 500000 makes it a load test)")
	f.IntVar(&o.nodes, "nodes", 1, "number of Millrace nodes, which is also the replication factor of the kgo suite")
	f.BoolVar(&o.secure, "secure", false, "run the kgo suite with TLS, SCRAM and an authorizer")
	f.BoolVar(&o.tiered, "tiered", false, rig.TieredUsage)
	f.BoolVar(&o.verbose, "v", false, "print every field of Kafka's answers, and the output of failed tests")
	err = f.Parse(args)
	o.parts = f.Args()
	return o, err
}

func run(ctx context.Context, o options) error {
	ok, err := conform(ctx, o)
	if err == nil && !ok {
		return errors.New("some checks have failed")
	}
	return err
}

// conform runs the selected parts, and reports whether all passed.
func conform(ctx context.Context, o options) (ok bool, err error) {
	wants := func(part string) bool { return len(o.parts) == 0 || slices.Contains(o.parts, part) }
	if o.nodes > 1 && wants("oracle") {
		return false, errors.New("the oracle comparison needs a single node: with --nodes, run only kgo")
	}
	if (o.secure || o.tiered) && (wants("oracle") || o.millrace != "") {
		return false, errors.New("with --secure or --tiered, run only kgo, and without --millrace")
	}
	ok = true
	if wants("oracle") {
		if ok, err = runPart(ctx, o, compare); err != nil {
			return false, err
		}
	}
	if wants("kgo") && ctx.Err() == nil {
		// TestShareGroupETL expects every record to be accepted, but its consumers now and then release one five times,
		// which is the default delivery limit.
		held, err := runPart(ctx, o, runSuite, "group.share.delivery.count.limit=10")
		if err != nil {
			return false, err
		}
		ok = ok && held
	}
	return ok, ctx.Err()
}

// runPart runs part with a scratch directory. Unless o names a running Millrace, it starts one with the given settings.
func runPart(ctx context.Context, o options, part func(context.Context, options, string) (bool, error), settings ...string) (ok bool, err error) {
	scratch, err := os.MkdirTemp("", "conformance-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(scratch)
	if o.millrace != "" {
		return part(ctx, o, scratch)
	}
	cluster, err := prepareMillrace(o.program, filepath.Join(scratch, "millrace"), o.nodes, settings)
	if err != nil {
		return false, err
	}
	o.millrace = cluster.Bootstrap()
	if o.tiered {
		if err := cluster.TierAllTopics(); err != nil {
			return false, err
		}
	}
	var setup *logins.Setup
	if o.secure {
		if setup, err = logins.Prepare(cluster, scratch); err != nil {
			return false, err
		}
		defer setup.Close()
		if err := listenSecurely(setup, &o); err != nil {
			return false, err
		}
	}
	if err = cluster.Start(ctx); err == nil && o.secure {
		err = enroll(ctx, setup)
	}
	if err != nil {
		return false, errors.Join(err, cluster.Kill())
	}
	// A node that has crashed fails the run, even if the clients did not notice.
	defer func() { err = errors.Join(err, cluster.Stop(context.WithoutCancel(ctx))) }()
	if ok, err = part(ctx, o, scratch); err != nil || !o.tiered {
		return ok, err
	}
	reads, err := cluster.TierReads(ctx)
	fmt.Println(reads, "reads from the store")
	return ok && reads > 0, err
}

func compare(ctx context.Context, o options, scratch string) (bool, error) {
	var only *regexp.Regexp
	if o.run != "" {
		var err error
		if only, err = regexp.Compile(o.run); err != nil {
			return false, err
		}
	}
	file, err := os.Open(filepath.Join(o.dir, "differences.txt"))
	if err != nil {
		return false, err
	}
	defer file.Close()
	declared, err := oracle.ReadDeclared(file)
	if err != nil {
		return false, err
	}
	if o.kafka == "" {
		port, err := freePort(100) // the controller listens 100 above
		if err != nil {
			return false, err
		}
		kafka, err := launch.StartPeer(ctx, "kafka", filepath.Join(scratch, "kafka"), port, 1)
		defer rig.Together(kafka, (*launch.Process).Kill)
		if err != nil {
			return false, err
		}
		o.kafka = fmt.Sprint("127.0.0.1:", port)
	}
	return oracle.Compare(os.Stdout, oracle.Options{
		Kafka: o.kafka, Millrace: o.millrace, Only: only, Declared: declared,
		RunID: "c" + strconv.FormatInt(time.Now().Unix()%100000, 36), Parallel: o.parallel, Verbose: o.verbose,
	}), nil
}

func runSuite(ctx context.Context, o options, scratch string) (bool, error) {
	list, err := os.ReadFile(filepath.Join(o.dir, "kgo-allow.txt"))
	if err != nil {
		return false, err
	}
	if !o.secure {
		more, err := os.ReadFile(filepath.Join(o.dir, "kgo-allow-plaintext.txt"))
		if err != nil {
			return false, err
		}
		list = append(list, more...)
	}
	allowed, err := kgosuite.ReadAllowed(bytes.NewReader(list))
	if err != nil {
		return false, err
	}
	program, err := kgosuite.Build(ctx, filepath.Join(scratch, "kgo"))
	if err != nil {
		return false, err
	}
	results, err := kgosuite.Run(ctx, program, kgosuite.Options{
		Seeds: o.millrace, ReplicationFactor: o.nodes, Records: o.records, Only: o.run, Security: o.security,
	})
	if err != nil {
		return false, err
	}
	return kgosuite.Report(os.Stdout, results, allowed, o.run != "", o.verbose), nil
}
