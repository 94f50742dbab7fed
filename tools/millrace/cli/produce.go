package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/queue/header"
	"millrace/tools/client/admin"
	"millrace/tools/client/content"
	"millrace/tools/client/display"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

type produce struct {
	file         string
	format       string
	delimiter    escaped
	key          escaped
	keySeparator escaped
	headerTexts  []string
	partition    int32
	compression  string
	acks         string
	delivery     map[string]*string // by the name of a records.DeliveryField

	partitions int // of the topic
	encoding   encoding
	parser     records.Parser
	refusals   refusals
	headers    []kgo.RecordHeader
	needed     records.Features // by the flags, and by the records so far
	deniedFor  string           // the principal, if it may not read the topic's size limit
}

type produced struct {
	Topic   string `json:"topic"`
	Records int64  `json:"records"`
	Bytes   size   `json:"bytes"`
}

var (
	inputFormats = []string{"lines", "json", "whole"}
	codecs       = map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
)

const (
	// linger is Kafka's default.
	linger = 5 * time.Millisecond
	// stickyBytes of records without a key go to one partition before the next is chosen.
	stickyBytes = 512 << 10
	// maxBatchBytes keeps a request below the brokers' default socket.request.max.bytes.
	maxBatchBytes = 96 << 20
	// batchOverhead and headerOverhead bound the bytes that encoding adds to a batch of one record, and to a header.
	batchOverhead  = 96
	headerOverhead = 10
)

func produceCommand() *cobra.Command {
	v := produce{delimiter: escaped("\n")}
	cmd := &cobra.Command{
		Use:   "produce TOPIC",
		Short: "Write records from standard input or a file",
		Long: "Write records from standard input or a file. The exit status is 0 only if all were acknowledged.\n\n" +
			"--format is one of:\n" +
			"  lines  each line is a record, even an empty one; any bytes are allowed\n" +
			"  json   each line is an object as `millrace consume --json` prints it: value, and optionally key, headers and timestamp\n" +
			"  whole  the whole input is one record\n\n" +
			"With --value-schema or --key-schema, that part is JSON, and is encoded as Avro, Protobuf or JSON Schema with the schema's ID\n" +
			"before it. latest is the latest version of the subject TOPIC-value or TOPIC-key.\n\n" +
			"A key selects the same partition as in Kafka's Java client. A record that a failback has saved returns to its partition.\n\n" +
			"--delay, --at, --cron, --ttl and --priority are refused unless the topic has their queue feature. In JSON they are the\n" +
			"fields delay, deliver_at, cron, ttl and priority.",
		Example: "  echo hello | millrace produce orders\n" +
			"  echo '{\"id\": 7, \"total\": 12}' | millrace produce orders --value-schema latest\n" +
			"  echo call back | millrace produce jobs --delay 5m --ttl 1h --priority 9\n" +
			"  millrace produce orders --file orders.tsv --key-separator '\\t' --header source=import\n" +
			"  echo '{\"key\": \"alice\", \"value\": {\"total\": 12}}' | millrace produce orders --format json",
	}
	f := cmd.Flags()
	f.StringVar(&v.file, "file", "", "read this `FILE` instead of standard input")
	f.StringVar(&v.format, "format", "lines", "the input's `FORMAT`: lines, json or whole")
	f.VarP(&v.delimiter, "delimiter", "d", `what ends a line, such as \x00`)
	f.VarP(&v.key, "key", "k", "the key of every record")
	f.VarP(&v.keySeparator, "key-separator", "K", `split each line into key and value at the first occurrence of this, such as : or \t`)
	f.StringArrayVarP(&v.headerTexts, "header", "H", nil, "add the header `KEY=VALUE` to every record; may be repeated")
	f.Int32VarP(&v.partition, "partition", "p", -1, "write to this `PARTITION`; -1 chooses by key")
	f.StringVarP(&v.compression, "compression", "z", "none", "`CODEC`: none, gzip, snappy, lz4 or zstd")
	f.StringVar(&v.acks, "acks", "all", "the `REPLICAS` to wait for: all that are in sync, or 1, which can lose or repeat records in a failover")
	v.delivery = map[string]*string{
		"delay":      f.String("delay", "", "deliver each record after this `DURATION`, such as 30s, 5m or 7d"),
		"deliver_at": f.String("at", "", "deliver each record at this `TIME`, such as 2026-05-01T12:00:00, which is local unless it has a zone"),
		"cron":       f.String("cron", "", "deliver each record again and again on this `SCHEDULE`, such as '0 9 * * 1-5' (UTC)"),
		"ttl":        f.String("ttl", "", "stop delivering a record after this `DURATION`"),
		"priority":   f.String("priority", "", "the `LEVEL` from 0 to 9; share groups deliver the highest first"),
	}
	v.encoding.addFlags(cmd)
	cmd.MarkFlagsMutuallyExclusive("delay", "at")
	cmd.MarkFlagsMutuallyExclusive("key", "key-separator")
	offerValues(cmd, "format", inputFormats...)
	offerValues(cmd, "compression", slices.Sorted(maps.Keys(codecs))...)
	cmd.PreRunE = func(*cobra.Command, []string) error { return v.checkFlags() }
	return onlineFor(oneTopic, cmd, v.run)
}

func (v *produce) checkFlags() error {
	if !slices.Contains(inputFormats, v.format) {
		return unknown("format", v.format, inputFormats, "use lines, json or whole")
	}
	if _, ok := codecs[v.compression]; !ok {
		return unknown("compression", v.compression, slices.Sorted(maps.Keys(codecs)), "use none, gzip, snappy, lz4 or zstd")
	}
	if v.acks != "all" && v.acks != "1" {
		return fmt.Errorf("invalid --acks %q; use all or 1", v.acks)
	}
	if len(v.delimiter) == 0 {
		return errors.New("--delimiter is empty; to send the input as one record, use --format whole")
	}
	if v.keySeparator != nil && v.format == "json" {
		return errors.New(`--key-separator does not apply to JSON; give each object a "key"`)
	}
	for _, text := range v.headerTexts {
		key, value, ok := strings.Cut(text, "=")
		if !ok {
			return fmt.Errorf("header %q has no value; write %s=VALUE", text, text)
		}
		v.headers = append(v.headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
	}
	return v.addDeliveryHeaders()
}

func (v *produce) addDeliveryHeaders() error {
	r := kgo.Record{Headers: v.headers}
	for _, f := range records.DeliveryFields {
		if text := *v.delivery[f.Name]; text != "" {
			if err := f.Set(&r, text, time.Local); err != nil {
				return fmt.Errorf("invalid --%s %q: %w", strings.TrimPrefix(f.Name, "deliver_"), text, err)
			}
			v.needed |= f.Feature
		}
	}
	v.headers = r.Headers
	return nil
}

// requireFeatures keeps a record that asks for a delay from being delivered at once.
func (s *session) requireFeatures(topic string, needed records.Features) error {
	err := s.manage.Retry(s.ctx, func() error { return queues.Require(s.ctx, s.client, topic, needed) })
	if missing, ok := errors.AsType[*queues.MissingFeature](err); ok {
		return fmt.Errorf("%w; turn it on with `%s`", err, missing.Command)
	}
	return err
}

func (v *produce) run(s *session, args []string) error {
	topic, in := args[0], s.in
	var inputBytes int64
	if v.file != "" && v.file != "-" {
		f, err := os.Open(v.file)
		if err != nil {
			return err
		}
		defer f.Close()
		in = f
	}
	if f, ok := in.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			inputBytes = info.Size()
		}
	}
	limit, err := v.batchLimit(s, topic)
	if err != nil {
		return err
	}
	if err := s.requireFeatures(topic, v.needed); err != nil {
		return err
	}
	if err := v.encoding.start(s, topic); err != nil {
		return err
	}
	v.parser.KeyAsJSON, v.parser.ValueAsJSON = v.encoding.schemas[content.Key] != "", v.encoding.schemas[content.Value] != ""
	client, err := s.newClient(append(v.options(topic, limit), v.refusals.options(s.client)...)...)
	if err != nil {
		return err
	}
	bar := s.progress("Producing")
	interactive := isTerminal(in)
	if interactive {
		s.notef("Type one record on each line. Ctrl-D ends the input.")
		bar = &progress{}
	}
	out := newSender(client, s.timeout)
	readErr := v.copy(s, in, out, topic, limit, func(read int64) { bar.update(read, inputBytes, size(read).String()) })
	sent, sendErr := out.close()
	bar.clear()
	switch {
	case errors.Is(sendErr, kerr.InvalidRecord):
		return fmt.Errorf("topic %s refused a record as invalid, and records from number %d on may be missing; %s", topic, sent.firstFailed, v.invalidHint())
	case errors.Is(sendErr, kerr.InvalidTopicException):
		return fmt.Errorf("topic %s is read-only, because it is a view or an internal topic; for a view, produce to its source", topic)
	case errors.Is(sendErr, kerr.PolicyViolation): // franz-go drops the broker's message
		return fmt.Errorf("topic %s %s; records from number %d on may be missing", topic,
			cmp.Or(s.settingsOf(topic).WriteRefusal(), "refused a record with POLICY_VIOLATION, so it may be read-only"), sent.firstFailed)
	case sendErr != nil:
		return fmt.Errorf("produce to topic %s: %w; records from number %d on may be missing", topic, sendErr, sent.firstFailed)
	case readErr != nil && s.ctx.Err() == nil:
		return fmt.Errorf("stopped after %s: %w", plural(sent.records, "record"), readErr)
	}
	err = s.show(produced{topic, sent.records, sent.bytes}, func() {
		s.notef("Produced %s (%s) to topic %s.", plural(sent.records, "record"), sent.bytes, topic)
	})
	if err == nil && readErr != nil && !interactive {
		return interrupted
	}
	return err
}

// invalidHint gives the broker's reason for INVALID_RECORD, or else the likely cause.
func (v *produce) invalidHint() string {
	if message := v.refusals.first.Load(); message != nil {
		if p, ok := content.LacksSchema(*message); ok {
			return fmt.Sprintf("the broker says: %s; to encode JSON with it, add --%s-schema latest", *message, p)
		}
		return "the broker says: " + *message
	}
	if v.needed != 0 || slices.ContainsFunc(v.headers, func(h kgo.RecordHeader) bool { return strings.HasPrefix(h.Key, header.Prefix) }) {
		return "check the millrace.* headers, and that no delay exceeds the topic's queue.delay.max.ms"
	}
	return "if the topic is compacted, give every record a key"
}

// defaultBatchBytes is the default of max.message.bytes.
const defaultBatchBytes = 1<<20 + 12

// batchLimit checks the topic and the partition, and returns the size of the largest batch that the topic accepts.
func (v *produce) batchLimit(s *session, topic string) (int, error) {
	var wanted []int32
	if v.partition != -1 {
		wanted = []int32{v.partition}
	}
	t, _, err := s.partitionsOf(topic, wanted)
	if err != nil {
		return 0, err
	}
	v.partitions = len(t.Partitions)
	scope := admin.Scope{Topic: topic}
	values, err := s.configs(scope)
	if isDenial(err) { // a producer needs no right to read configs
		v.deniedFor = s.connection.principal()
		return defaultBatchBytes, nil
	}
	if err != nil {
		return 0, err
	}
	c, err := findConfig(scope, values, "max.message.bytes")
	if err != nil || c.Value == nil {
		return maxBatchBytes, err
	}
	limit, err := strconv.Atoi(*c.Value)
	return min(limit, maxBatchBytes), err
}

func (v *produce) options(topic string, limit int) []kgo.Opt {
	const smallestBatchLimit = 512 // that franz-go accepts
	opts := []kgo.Opt{
		kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(partitioner{}),
		kgo.ProducerBatchCompression(codecs[v.compression]),
		kgo.ProducerBatchMaxBytes(int32(max(limit, smallestBatchLimit))),
		kgo.ProducerLinger(linger),
		kgo.MaxBufferedRecords(blockCount * blockRecords),
		kgo.MaxBufferedBytes(blockCount*blockBytes + 2*limit),
		kgo.StopProducerOnDataLossDetected(),
	}
	if v.acks == "1" {
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	}
	return opts
}

// copy sends the input's records until it ends, a record is invalid, sending fails or s ends. It calls onRead with the
// number of bytes so far.
func (v *produce) copy(s *session, in io.Reader, out *sender, topic string, limit int, onRead func(int64)) error {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	defer context.AfterFunc(out.ctx, cancel)()
	delimiter := v.delimiter
	if v.format == "whole" {
		delimiter = nil
	}
	lines := newLineReader(ctx, in, delimiter, onRead)
	for n := 1; ; n++ {
		line, err := lines.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read record %d: %w", n, err)
		}
		r := kgo.Record{Key: v.key, Value: line, Headers: v.headers, Timestamp: lines.readAt, Partition: v.partition}
		if err := v.parse(s, topic, &r); err != nil {
			return fmt.Errorf("record %d: %w", n, err)
		}
		if err := v.encoding.apply(&r); err != nil {
			return fmt.Errorf("line %d: %w", n, err)
		}
		if need := encodedSize(&r); need > limit {
			return v.tooLarge(n, need, limit, topic)
		}
		if err := out.send(&r); err != nil {
			return err
		}
	}
}

// parse replaces the line in r.Value with its parts.
func (v *produce) parse(s *session, topic string, r *kgo.Record) error {
	switch {
	case v.format == "json":
		warned := v.parser.IgnoredDecoded
		needed, err := v.parser.Line(r)
		if v.parser.IgnoredDecoded && !warned {
			s.notef("Edits are ignored in value_decoded without --value-schema, and in key_decoded without --key-schema.")
		}
		if err == nil {
			err = returnToPartition(r, v.partitions)
		}
		if err != nil || needed&^v.needed == 0 {
			return err
		}
		v.needed |= needed
		return s.requireFeatures(topic, needed)
	case v.keySeparator != nil:
		var ok bool
		if r.Key, r.Value, ok = bytes.Cut(r.Value, v.keySeparator); !ok {
			return fmt.Errorf("the key separator %q is missing; correct the line, or leave out --key-separator", []byte(v.keySeparator))
		}
	}
	return nil
}

func encodedSize(r *kgo.Record) int {
	n := batchOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += headerOverhead + len(h.Key) + len(h.Value)
	}
	return n
}

func (v *produce) tooLarge(record, need, limit int, topic string) error {
	if need > maxBatchBytes {
		return fmt.Errorf("record %d has %s, and the limit is %s; split it", record, size(need), size(maxBatchBytes))
	}
	if v.deniedFor != "" {
		return fmt.Errorf("record %d has %s, and records above %s need the right to read the topic's limit; "+
			"an administrator can allow this with `%s`",
			record, size(need), size(limit), display.AllowCommand(v.deniedFor, "describe-configs", display.ResourceFlag("topic", topic)))
	}
	return fmt.Errorf("record %d has %s, and the topic's limit is %s; raise it with `millrace topic alter %s --set max.message.bytes=%dMiB`",
		record, size(need), size(limit), topic, need>>20+1)
}

// escaped is a flag in which \t, \n, \x00 and Go's other escapes stand for bytes. It is nil until it is set.
type escaped []byte

func (e *escaped) Type() string { return "TEXT" }

func (e *escaped) String() string {
	quoted := strconv.Quote(string(*e))
	return quoted[1 : len(quoted)-1]
}

func (e *escaped) Set(text string) (err error) {
	*e, err = display.Unescape(text)
	return err
}
