//go:build long

package cli

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/config"
	"millrace/broker/brokertest"
	"millrace/broker/feature/mirror/mirrors"
)

// mirrorTranscript is a transcript against an empty cluster, beside another one that has the topic orders.
type mirrorTranscript struct {
	*transcript
	source *transcript // it records nothing
	node   *brokertest.Node
	// from names the source to a mirror, and there runs a command against it.
	from, there string
}

func withMirrorSource(t *testing.T) mirrorTranscript {
	t.Parallel()
	node := brokertest.Start(t, nil)
	node.Set("listeners", "PLAINTEXT://"+node.Addr) // for a restart
	tr := mirrorTranscript{singleNode(t), newTranscript(t, node.Addr).withOrders(), node, " --source " + node.Addr, " --brokers " + node.Addr}
	tr.mask(`(cluster|has its ID) [\w-]{22}`, "$1 ID")
	tr.mask(`(read\.only\.by +topic +\w+/)[\w-]{22}/[\w-]{22}`, "${1}ID/LEASE")
	tr.mask(`producer \d+`, "producer ID")
	tr.mask(`\d{4}-\d\d-\d\dT\S+`, "TIME")
	tr.mask(`\.cut-\d+-\d+`, ".cut-TIME")
	tr.mask(`\b(\d+[hm])*\d+s\b`, "AGE")
	tr.mask(`speed: \S+`, "speed: SPEED")
	return tr
}

// copyAll creates the mirror dr, and waits until it has caught up.
func (tr mirrorTranscript) copyAll() {
	tr.must("", "mirror create dr"+tr.from)
	tr.must("", "mirror status dr --wait")
}

// pause returns once the mirror has stopped fetching. A restart of the source ends the fetch that is under way.
func (tr mirrorTranscript) pause() {
	tr.must("", "mirror pause dr")
	tr.node.Restart(tr.t)
}

func TestMirrorMovesACluster(t *testing.T) {
	tr := withMirrorSource(t)
	tr.source.must("", "group seek billing --to end --topic orders --yes")
	tr.source.must("secret", "user create alice --new-password-file -")
	tr.run("mirror list")
	tr.run("mirror create move --dry-run" + tr.from)
	tr.run("mirror create move --exclude-topics 'tmp*'" + tr.from)
	tr.must("", "mirror status move --wait")
	tr.await("mirror status move", "1 group")
	tr.await("mirror status move", "alice")
	tr.run("mirror status move --partitions --wait")
	tr.run("mirror list")
	tr.run("topic list")
	tr.pipe("refused", "produce orders")
	tr.run("topic trim orders --before end --yes")
	tr.run("mirror delete move")
	tr.run("mirror pause move")
	tr.run("mirror promote move")
	if output, status := tr.try("", "mirror status --wait"); status != 1 || !strings.Contains(output, "move is paused, so it does not catch up") {
		t.Errorf("the wait for a paused mirror has the exit status %d:\n%s", status, output)
	}
	tr.run("mirror resume move")
	tr.must("", "mirror status --wait")
	tr.run("mirror promote move --dry-run")
	tr.run("mirror promote move")
	tr.run("mirror promote move")
	tr.run("mirror list")
	tr.pipe("fifth", "produce orders --partition 0")
	tr.run("consume orders")
	tr.pipe("refused", "produce orders"+tr.there)
	tr.run("topic describe orders" + tr.there)
	tr.run("mirror delete move")
	tr.run("mirror delete move --yes")
	tr.run("mirror status move")
}

func TestMirrorAlterChangesOnlyTheGivenSettings(t *testing.T) {
	tr := withMirrorSource(t)
	tr.must("", "mirror create dr --topics 'orders*' --exclude-groups a,b --no-acls --throttle 1MiB"+tr.from)
	tr.run("mirror alter dr")
	tr.run("mirror alter dr --throttle 0 --dry-run")
	tr.run("mirror alter dr --throttle 2MiB --exclude-groups none")
	tr.run("mirror alter dr --throttle 2MiB")
	tr.run("mirror alter dr --topics ''")
	tr.run("mirror alter dr --groups '*' --dry-run")

	file := filepath.Join(t.TempDir(), "source.properties")
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	relative, err := filepath.Rel(here, file)
	if err != nil {
		t.Fatal(err)
	}
	tr.mask(regexp.QuoteMeta(relative), "RELATIVE-PATH")
	tr.mask(regexp.QuoteMeta(file), "ABSOLUTE-PATH")
	tr.run("mirror alter dr --source-config " + relative)
	if err := os.WriteFile(file, []byte("security.protocol=PLAINTEXT\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	tr.run("mirror alter dr --source-config " + relative)

	var m mirrors.Mirror
	if err := json.Unmarshal([]byte(tr.must("", "mirror status dr --wait --json")), &m); err != nil {
		t.Fatal(err)
	}
	if s := m.Settings; s.ThrottleBytes != 2<<20 || !s.NoACLs || len(s.Topics.Include) != 1 || !s.Groups.IsZero() || s.ConfigFile != file {
		t.Errorf("the settings are %+v", s)
	}
	if got := tr.must("", "__complete mirror pause ''"); !strings.HasPrefix(got, "dr\n") {
		t.Errorf("the completion is %q", got)
	}
	tr.run("mirror delete dr --delete-topics --dry-run")
	tr.run("mirror delete dr --delete-topics --yes")
}

func TestMirrorMistakes(t *testing.T) {
	tr := withMirrorSource(t)
	tr.run("mirror create dr")
	tr.run("mirror create dr --source kafka")
	tr.run("mirror create dr --source " + tr.brokers)
	tr.must("", "topic create orders")
	tr.run("mirror create dr" + tr.from)
	tr.run("mirror failover dr --yes")
	tr.run("mirror failback dr --yes" + tr.from)
	tr.run("mirror list --json")

	guarded := " --brokers " + brokertest.Start(t, map[string]string{"authorizer.class.name": config.StandardAuthorizer}).Addr
	tr.run("mirror status" + guarded)
	tr.run("mirror create dr" + tr.from + guarded)
}

func TestMirrorFailoverAndFailbackReportWhatIsMissing(t *testing.T) {
	tr := withMirrorSource(t)
	open := tr.source.beginTransaction("billing-1", "torn")
	tr.copyAll()
	tr.run("txn list --hanging")
	tr.run("txn abort --hanging --topic orders --yes")
	tr.pause()
	if err := open.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	tr.source.await("txn describe billing-1", "CompleteCommit")
	tr.node.Stop(t)

	tr.mask(`(orders +0 +5 +)(5 +0|6 +1)`, "${1}SOURCE-END  MISSING") // the mirror may have seen the marker without copying it
	for _, line := range []string{"mirror failover dr --dry-run", "mirror failover dr"} {
		if output, _ := tr.try("", line); !strings.Contains(output, "LAST-KNOWN-LAG") || !strings.Contains(output, "make 1 topic of mirror dr writable") {
			t.Errorf("%s:\n%s", line, output)
		}
	}
	tr.pipe("refused", "produce orders")
	tr.run("mirror failover dr --yes")
	tr.must("new", "produce orders --partition 0")

	tr.node.Restart(t)
	tr.source.must("lost", "produce orders --partition 0")
	failback := "mirror failback dr --source " + tr.brokers + tr.there
	tr.run(failback + " --dry-run")
	tr.run(failback)
	saved := regexp.MustCompile(`orders\.cut-[\d-]+`).FindString(tr.run(failback + " --yes"))
	tr.run("consume " + saved + tr.there)
	tr.run("mirror status dr --wait" + tr.there)
	tr.run("consume orders" + tr.there)
}

func TestMirrorStatusNamesStoppedPartitionsAndSkippedOffsets(t *testing.T) {
	tr := withMirrorSource(t)
	tr.copyAll()
	tr.pause()
	tr.source.must("a\nb", "produce orders --partition 0")
	tr.source.must("", "topic trim orders --before end --yes")
	tr.must("", "mirror resume dr")
	tr.await("mirror status dr", "Stopped partitions")
	if output, status := tr.try("", "mirror status dr --wait"); status != 1 || !strings.Contains(output, "\n  orders-0: ") {
		t.Errorf("the wait for a stopped partition has the exit status %d:\n%s", status, output)
	}
	tr.await("cluster status", "the mirror dr has stopped partitions (1); run `millrace mirror status dr`")
	if output, status := tr.try("", "mirror promote dr --wait 0s"); status != 1 || !strings.Contains(output, "orders: partition 0 is stopped") {
		t.Errorf("the promotion has the exit status %d:\n%s", status, output)
	}
	tr.run("mirror resume dr --topics orders --skip-deleted")
	tr.await("mirror status dr", "Skipped")
	tr.source.must("c", "produce orders --partition 0") // an empty copy shows 0% whenever its source is slow to answer
	tr.await("consume orders --format 'value %v'", "value c")
	tr.await("mirror status dr", "100%")
	tr.run("mirror status dr --wait")
}

// onWrite calls a function with all that is written to it.
type onWrite func(text string)

func (f onWrite) Write(b []byte) (int, error) {
	f(string(b))
	return len(b), nil
}

func TestMirrorPromoteTriesAgainUntilTheObstacleIsGone(t *testing.T) {
	tr := withMirrorSource(t)
	open := tr.source.beginTransaction("billing-1", "late")
	tr.copyAll()
	var out, notes strings.Builder
	status := tr.execute(t.Context(), strings.NewReader(""), &out, onWrite(func(text string) {
		notes.WriteString(text)
		if !strings.Contains(text, "a transaction is open") {
			return
		}
		if err := open.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
			t.Error(err)
		}
	}), "mirror promote dr --json")
	var r mirrorResult
	if err := json.Unmarshal([]byte(out.String()), &r); err != nil || status != 0 || len(r.Topics) != 1 || !strings.Contains(notes.String(), "trying again") {
		t.Fatalf("exit status %d, %v:\n%s%s", status, err, &notes, &out)
	}
	if got := tr.must("", "consume orders"); !strings.Contains(got, "late") {
		t.Errorf("the promoted topic has:\n%s", got)
	}
}

func TestMirrorWatchEscapesTextAndEndsWhenInterrupted(t *testing.T) {
	tr := withMirrorSource(t)
	tr.source.must("secret", "user create evil\x1b[2J --new-password-file -")
	tr.copyAll()
	tr.await("mirror status dr", "evil")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var out strings.Builder
	record := onWrite(func(text string) {
		out.WriteString(text)
		if strings.Count(out.String(), "evil") == 2 {
			interrupt()
		}
	})
	status := tr.execute(ctx, strings.NewReader(""), record, record, "mirror status --watch")
	if status != int(interrupted) || strings.Contains(out.String(), "\x1b") {
		t.Errorf("exit status %d: %q", status, &out)
	}
}

func TestMirrorReportsOfLargeCopiesAndUnknownLosses(t *testing.T) {
	var out strings.Builder
	s := &session{out: &out}
	large := mirrorResult{Mirror: "move", DryRun: true, Outcome: mirrors.Outcome{Topics: []mirrors.PlannedTopic{
		{Name: "clicks", Partitions: 8, Records: 5000, Bytes: 100 << 30}, {Name: "orders", Partitions: 1, Records: -1},
	}}}
	s.printCopyPlan(large, mirrors.Settings{})
	s.printCopyPlan(large, mirrors.Settings{ThrottleBytes: 100 << 20})
	s.printFailoverLosses([]mirrors.Topic{{Name: "orders", Partitions: []mirrors.Partition{
		{SourceEnd: -1, Promotion: &mirrors.Promotion{End: 7, SourceEnd: -1, AbortedCount: 3, Aborted: []mirrors.Transaction{{ProducerID: 4, FirstOffset: 5}}}},
	}}})
	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"orders 1 unknown -", "at least 5000 records (at least 100GiB for each replica)", "such as --throttle 50MiB", "takes at least 17m4s",
		"orders 0 7 unknown unknown unknown", "orders-0: producer 4, from offset 5 orders-0: 2 more",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
}

func TestTheDryRunsAndTheStatusNameTheConfigsThatStayBehind(t *testing.T) {
	t.Parallel()
	old := brokertest.Start(t, map[string]string{"transaction.max.timeout.ms": "3600000", "log.retention.hours": "-1"})
	tr := singleNode(t, "topic create orders --set durability=async --brokers "+old.Addr)
	for _, line := range []string{"create m --dry-run --source " + old.Addr, "create m --source " + old.Addr, "promote m --dry-run"} {
		tr.wantOutput("", "mirror "+line, 0, `transaction.max.timeout.ms is "3600000" on the source, and "900000" here`,
			`log.retention.ms is "-1" on the source, and "604800000" here`, `orders: the topic config durability is "async"`)
	}
	tr.await("mirror status m", "differ from the source's: log.retention.ms, transaction.max.timeout.ms;")
}

func TestARecordThatAFailbackHasSavedReturnsToItsPartition(t *testing.T) {
	t.Parallel()
	tr := singleNode(t, "topic create orders --partitions 2")
	cutFrom := func(partition string) string {
		return `{"key": "k", "value": "v` + partition + `", "headers": [{"key": "millrace-cut-partition", "value": "` + partition + `"}]}`
	}
	tr.must(cutFrom("0")+"\n"+cutFrom("1"), "produce orders --format json")
	tr.wantOutput(cutFrom("2"), "produce orders --format json", 1, `partition "2", which the topic lacks`)
	tr.must(cutFrom("2"), "produce orders --format json --partition 1")
	tr.wantOutput("", "consume orders --format '%p=%v%h{ %k};'", 0, "0=v0;", "1=v1;", "1=v2 millrace-cut-partition;")
}
