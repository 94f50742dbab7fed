package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/bench/load"
	"millrace/segment/batch"
	"millrace/tools/client/display"
	"millrace/tools/millrace/bench/limit"
	"millrace/tools/millrace/bench/report"
	"millrace/tools/millrace/bench/suite"
)

const (
	// usualReplicas is the default of --replicas in a cluster that is large enough.
	usualReplicas = 3
	// diskShare limits a run to a quarter of the free space of the fullest log dir.
	diskShare = 4
	// A replica preallocates at most this many bytes, and at most this multiple of its data. See docs/sizing.md.
	mostPreallocatedBytes  = 96 << 20
	mostPreallocatedFactor = 3
	// cautiousBytes replaces the default of --max-bytes if a cluster does not tell its free space.
	cautiousBytes = 4e9
	// lineInterval is the time between lines of progress when there is no terminal.
	lineInterval = 5 * time.Second
)

type bench struct {
	cmd                   *cobra.Command
	plan                  suite.Plan
	recordBytes, maxBytes decimalSize
	length, p99           duration
	set, labels           []string
	against, output       string
	fullClient            bool
}

// decimalSize is a size that is printed in the units of the report.
type decimalSize struct{ size }

func (s decimalSize) String() string { return report.Size(int64(s.size)) }

func benchCommand() *cobra.Command {
	p := suite.DefaultPlan()
	v := bench{plan: p, length: duration(p.Duration)}
	v.recordBytes.size, v.maxBytes.size = size(p.RecordBytes), size(p.MaxBytes)
	v.cmd = &cobra.Command{
		Use:   "bench",
		Short: "Measure the throughput and latency of a cluster, and name the limit",
		Long: "Measure end-to-end latency, produce throughput and consume throughput of any cluster that speaks the Kafka protocol.\n" +
			"The command creates one topic named " + suite.TopicPrefix + "*, and deletes it at the end. " +
			"It writes an HTML report and JSON results.\n\n" + describeLoads(),
		Example: "  millrace bench\n  millrace bench --load default-batches --record-size 100 --compression zstd\n" +
			"  millrace bench --brokers node1:9092 --against kafka1:9092\n  millrace bench --profile alice.properties --dry-run",
	}
	f := v.cmd.Flags()
	f.StringSliceVar(&v.plan.Tests, "tests", p.Tests, "run only these `TESTS`")
	f.StringVar(&v.plan.Load, "load", p.Load, "`NAME` of the load: "+strings.Join(suite.Loads(), ", "))
	f.BoolVar(&v.fullClient, "full-client", false,
		"use the client library franz-go in all tests, not only for latency; --acks 0 implies it")
	f.IntVar(&v.plan.BatchRecords, "batch-records", 0, "most records in a batch, within 1MB (default from --load)")
	f.Var(&v.recordBytes, "record-size", "size of a record's value")
	f.StringVar(&v.plan.Payload, "payload", p.Payload, "`KIND` of values: text, logs or random")
	f.IntVarP(&v.plan.Partitions, "partitions", "p", 0, "number of partitions (default from --load)")
	f.IntVarP(&v.plan.Replicas, "replicas", "r", 0, "replication factor (default 3, or the number of brokers if that is less)")
	f.StringArrayVar(&v.set, "set", nil, "set a topic config as `KEY=VALUE`; may be repeated")
	f.StringVar(&v.plan.Acks, "acks", p.Acks, "wait for `ACKS`: all, 1 or 0")
	f.StringVar(&v.plan.Compression, "compression", "", "compress with `CODEC`: none, gzip, snappy, lz4 or zstd (default from --load)")
	f.IntVar(&v.plan.Clients, "clients", 0, "number of producers, and of consumers (default from --load)")
	f.IntVar(&v.plan.Keys, "keys", p.Keys, "number of different keys; 0 for records without keys")
	f.BoolVar(&v.plan.Consumers, "consumers", p.Consumers, "run the consumers during the produce test too")
	f.Var(&v.p99, "p99", "also search for the greatest rate that keeps this end-to-end p99")
	f.IntVar(&v.plan.Rate, "rate", p.Rate, "records per second in the latency test")
	f.IntVar(&v.plan.ProduceRate, "produce-rate", 0, "records per second in the produce test (default unlimited)")
	f.Var(&v.length, "duration", fmt.Sprintf("longest time of each test; to find what limits the cluster, a test needs %ds", limit.LeastSeconds))
	f.Var(&v.maxBytes, "max-bytes", "limit on the values written to a cluster, before replication")
	f.StringVar(&v.against, "against", "", "then measure a second `CLUSTER` and compare: a profile, or HOST:PORT without TLS and login")
	addReportFlags(v.cmd, &v.labels, &v.output)
	addDryRunFlag(v.cmd)
	offerValues(v.cmd, "tests", suite.Tests...)
	offerValues(v.cmd, "load", suite.Loads()...)
	offerValues(v.cmd, "payload", "text", "logs", "random")
	offerValues(v.cmd, "acks", "all", "1", "0")
	offerValues(v.cmd, "compression", "none", "gzip", "snappy", "lz4", "zstd")
	v.cmd.PreRunE = func(*cobra.Command, []string) error { return v.completePlan() }
	v.cmd.AddCommand(benchReportCommand())
	return online(v.cmd, v.run)
}

func describeLoads() string {
	text := "The default load finds the cluster's limit. A large cluster gets more clients and partitions. The loads are:\n"
	for _, s := range load.Shapes {
		text += fmt.Sprintf("\n  %-16s %s", s.Name, s.Description)
	}
	return text
}

// completePlan adds the flags that need conversion.
func (v *bench) completePlan() (err error) {
	v.plan.RecordBytes, v.plan.MaxBytes, v.plan.Duration = int(v.recordBytes.size), int64(v.maxBytes.size), time.Duration(v.length)
	v.plan.P99, v.plan.Raw = time.Duration(v.p99), !v.fullClient
	if !v.cmd.Flags().Changed("replicas") {
		v.plan.Replicas = usualReplicas
	}
	if v.plan.TopicConfig, err = parseTopicConfigs(suite.TopicPrefix, v.set); err != nil {
		return err
	}
	return v.plan.Fit().Check()
}

func (v *bench) run(s *session, _ []string) error {
	// The topic must also be deleted when the terminal or the reader of a pipe goes away.
	signal.Ignore(syscall.SIGPIPE)
	if !signal.Ignored(syscall.SIGHUP) {
		ctx, stop := signal.NotifyContext(s.ctx, syscall.SIGHUP)
		defer stop()
		s.ctx = ctx
	}
	name := reportName(v.output)
	if err := checkWritable(name); err != nil && !s.dryRun {
		return err
	}
	sessions := []*session{s}
	if v.against != "" {
		other, err := s.connectTo(v.against)
		if err != nil {
			return fmt.Errorf("--against: %w", err)
		}
		defer other.client.Close()
		sessions = append(sessions, other)
	}
	targets, err := v.prepare(sessions)
	if err != nil {
		return err
	}
	if s.dryRun {
		return s.show(v.plan, func() {})
	}
	var results []suite.Result
	for i, t := range targets {
		r, err := v.measure(sessions[i], t)
		if err != nil {
			if results != nil && name == standardOutput {
				return errors.Join(err, s.report(name, results))
			}
			if results != nil {
				s.notef("The results of %s are in %s.json.", results[0].Label, name)
			}
			return err
		}
		results = append(results, r)
		if err := saveResults(name, results); err != nil {
			return err
		}
	}
	if err := s.report(name, results); err != nil || name == standardOutput {
		return err
	}
	s.notef("Results: %s.json", name)
	return nil
}

// connectTo returns a session with another cluster. It shares nothing of the login, which must not reach a stranger.
func (s *session) connectTo(cluster string) (other *session, err error) {
	other = new(*s)
	other.connection = connection{brokers: splitBrokers(cluster)}
	if !strings.Contains(cluster, ":") {
		if other.connection, err = loadProfile(cluster); err != nil {
			return nil, err
		}
		if err := other.completeLogin(&other.connection.login, ""); err != nil {
			return nil, err
		}
	}
	if err := other.dial(); err != nil {
		reason, _, _ := strings.Cut(err.Error(), "; ") // the usual next step names flags of the first cluster
		return nil, fmt.Errorf("%s; give the address of a listener without TLS and login, or a profile", reason)
	}
	return other, nil
}

// prepare fits the plan to all clusters, so that they get the same load, and says what it will write.
func (v *bench) prepare(sessions []*session) (targets []suite.Target, err error) {
	if len(v.labels) > len(sessions) {
		return nil, errors.New("there are more labels than clusters; give --label once for each")
	}
	var clusters []load.Cluster
	for i, s := range sessions {
		c, err := suite.Describe(s.ctx, s.client)
		if err != nil {
			return nil, err
		}
		c.Address, c.Security = s.brokers[0], s.connection.protocol()
		t := suite.Target{Label: c.Name(), Cluster: c, Client: s.client, Seeds: s.brokers, Login: s.clientOptions()}
		if i < len(v.labels) {
			t.Label = v.labels[i]
		}
		targets, clusters = append(targets, t), append(clusters, c)
		if !v.cmd.Flags().Changed("replicas") {
			v.plan.Replicas = min(v.plan.Replicas, c.Brokers)
		}
		if c.FreeBytes == 0 && !v.cmd.Flags().Changed("max-bytes") {
			v.plan.MaxBytes = min(v.plan.MaxBytes, cautiousBytes)
		}
		room := roomForValues(c, v.plan.Fit(c))
		if bytes, _ := v.plan.Fit().Limits(); c.FreeBytes > 0 && bytes > room {
			v.plan.MaxBytes = room
			s.notef("A log dir of %s has %v free. --max-bytes is lowered to %v, so that the disk does not fill.",
				t.Label, report.Size(c.FreeBytes), report.Size(room))
		}
	}
	for _, t := range targets {
		if v.plan.Replicas > t.Cluster.Brokers {
			return nil, fmt.Errorf("%s has only %s; lower --replicas", t.Label, display.Plural(t.Cluster.Brokers, "broker"))
		}
	}
	v.plan = v.plan.Fit(clusters...)
	if err := v.plan.Check(); err != nil {
		return nil, err
	}
	bytes, length := v.plan.Limits()
	verb := "writing"
	if sessions[0].dryRun {
		verb = "would write"
	}
	for _, t := range targets {
		sessions[0].notef("%s at %s: %s up to %v in records of %v to a temporary topic with %s and %s, for up to %v.",
			t.Label, t.Cluster.Address, verb, report.Size(bytes), v.recordBytes,
			display.Plural(v.plan.Partitions, "partition"), display.Plural(v.plan.Replicas, "replica"), max(length.Round(time.Second), time.Second))
	}
	return targets, nil
}

// roomForValues returns how many bytes of values the plan may write to a cluster. The records take at most a quarter of the free space.
// Together with the space that the brokers preallocate for them, they take at most half of it.
func roomForValues(c load.Cluster, p suite.Plan) int64 {
	quarter := c.FreeBytes / diskShare
	if c.Local {
		quarter /= int64(p.Replicas) // the replicas probably share a disk
	}
	besidePreallocation := max(2*quarter-int64(p.Partitions)*mostPreallocatedBytes, 2*quarter/(1+mostPreallocatedFactor))
	stored := max(p.RecordBytes, 0) + suite.RecordOverheadBytes + batch.HeaderSize // a record may have a batch of its own
	return min(quarter, besidePreallocation) / int64(stored) * int64(p.RecordBytes)
}

func (v *bench) measure(s *session, t suite.Target) (suite.Result, error) {
	p := benchProgress{s: s, label: t.Label, recordBytes: v.plan.RecordBytes, bar: &progress{}}
	r, err := suite.Run(s.ctx, t, v.plan, p.update)
	p.bar.clear()
	r.Client.Version, r.Setup = cmp.Or(v.cmd.Root().Version, "millrace"), report.SetupOf(r)
	if left, ok := errors.AsType[*suite.LeftTopicError](err); ok {
		s.notef("Failed to delete the topic: %v\nDelete it from %s with `millrace topic delete %s`.", left.Cause, t.Cluster.Address, left.Topic)
		if err = left.RunError; err == nil {
			return r, nil
		}
	}
	switch {
	case isDenial(err):
		allow := display.AllowCommand(s.connection.principal(), "create,write,read,delete,describe-configs", display.ResourceFlag("topic", suite.TopicPrefix+"*"))
		return r, fmt.Errorf("%s: %s", t.Label, deniedUnless(allow))
	case errors.Is(err, kerr.MessageTooLarge):
		return r, fmt.Errorf("%s: %w; lower --batch-records or --record-size", t.Label, err)
	case err != nil:
		return r, fmt.Errorf("%s: %w", t.Label, err)
	}
	return r, nil
}

// benchProgress prints a line at the start of each step. It then shows a bar on a terminal, and otherwise more lines.
type benchProgress struct {
	s           *session
	label       string
	recordBytes int

	bar     *progress
	printed time.Duration
}

func (p *benchProgress) update(x suite.Progress) {
	title := p.label + ", " + x.Step
	if x.Elapsed == 0 {
		p.bar.clear()
		p.bar, p.printed = p.s.progress(x.Step), 0
		p.s.notef("%s: started", title)
		return
	}
	rate := float64(x.Records) / x.Elapsed.Seconds()
	detail := fmt.Sprintf("%.1f MB/s  %.0f records/s", rate*float64(p.recordBytes)/1e6, rate)
	p.bar.update(int64(1000*x.Fraction), 1000, detail)
	if !isTerminal(p.s.errOut) && x.Elapsed-p.printed >= lineInterval {
		p.printed = x.Elapsed
		p.s.notef("%s: %.0f%%  %s", title, 100*x.Fraction, detail)
	}
}
