//go:build long

package cli

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"millrace/bench/load"
	"millrace/broker/brokertest"
	"millrace/tools/millrace/bench/suite"
)

// lightBench ends by its limit on bytes, so that it does not depend on the machine's speed.
const lightBench = "bench --max-bytes 200KiB --partitions 2 --output DIR/run "

func wantNoBenchTopic(t *testing.T, tr *transcript, flags string) {
	t.Helper()
	if topics := tr.must("", "topic list "+flags); strings.Contains(topics, suite.TopicPrefix) {
		t.Errorf("a topic is left:\n%s", topics)
	}
}

func TestBenchComparesTwoClustersAndLeavesThemAsTheyWere(t *testing.T) {
	tr := singleNode(t).withOrders().inDirectory()
	other := brokertest.Start(t, map[string]string{"log.durability": "async"}).Addr
	before := tr.must("", "topic list --json") + tr.must("", "group list --json")
	output := tr.must("", lightBench+"--clients 2 --compression lz4 --label '<b>one' --against "+other)
	for _, want := range []string{
		"writing up to 204.8KB", "Millrace test, produce: started",
		`FIGURE +<b>one +Millrace test\nVersion +Millrace test +Millrace test\n`,
		`\nLatency test rate +[\d,]+ records/s`, `\nConsume, MB/s +[\d.]+ +[\d.]+\n`,
		`\nEnd-to-end p50, ms +[\d.,]+ +[\d.,]+\n`, "<b>one flushes before", "Millrace test may acknowledge before a flush",
		`Millrace test, produce limit: \w`, "lowers or distorts the result\n  The client shared a machine",
	} {
		if !regexp.MustCompile(want).MatchString(output) {
			t.Errorf("the output lacks %s:\n%s", want, output)
		}
	}
	if after := tr.must("", "topic list --json") + tr.must("", "group list --json"); after != before {
		t.Errorf("the cluster had\n%s\nand now has\n%s", before, after)
	}
	wantNoBenchTopic(t, tr, "--brokers "+other)

	results, err := suite.Read(strings.NewReader(string(tr.read("run.json"))))
	if err != nil || len(results) != 2 {
		t.Fatalf("%d results, %v", len(results), err)
	}
	for _, r := range results {
		latency, produced := r.Test(suite.Latency).Records, r.Test(suite.Produce).Records
		if latency == 0 || produced == 0 || latency+produced > 200 || r.Test(suite.Consume).Records < produced {
			t.Errorf("%s: tests are %+v", r.Label, r.Tests)
		}
	}
	page := string(tr.read("run.html"))
	if strings.Contains(page, "<b>one") || !strings.Contains(page, "&lt;b&gt;one vs. Millrace") || regexp.MustCompile(`\s(src|href)="`).MatchString(page) {
		t.Error("the report lacks the escaped label, or loads another file")
	}
	tr.must("", "bench report DIR/run.json --output DIR/again.html")
	if string(tr.read("again.html")) != page {
		t.Error("the saved results give another report")
	}
	tr.write("changed.json", strings.ReplaceAll(string(tr.read("run.json")), `"acks":"all"`, `"acks":"1"`))
	if output := tr.must("", "bench report DIR/run.json DIR/changed.json --output DIR/again"); !strings.Contains(output, "They differ in: acks.") {
		t.Errorf("different loads are compared without a note:\n%s", output)
	}
}

func TestBenchSaysWhichClientRanAndWhatItVerified(t *testing.T) {
	tr := singleNode(t).inDirectory()
	cases := map[string]struct{ raw, verified bool }{
		"--consumers=false": {true, false}, "--acks 1": {true, true}, "--acks 0": {}, "--full-client": {},
		"--full-client --load single-records --record-size 16 --max-bytes 4KB": {},
		"--record-size 512KiB --batch-records 1000 --max-bytes 50MiB":          {true, true},
	}
	for _, name := range suite.Loads() {
		cases["--load "+name] = cases["--acks 1"]
	}
	for flags, want := range cases {
		output := tr.must("", lightBench+"--tests produce,consume "+flags)
		results, err := suite.Read(strings.NewReader(string(tr.read("run.json"))))
		if err != nil {
			t.Fatal(err)
		}
		r := results[0]
		produced, consumed := r.Test(suite.Produce), r.Test(suite.Consume)
		if produced.Raw != want.raw || consumed.Raw != want.raw || produced.Verified != want.verified ||
			consumed.Records < produced.Records {
			t.Errorf("%s: the tests are %+v", flags, r.Tests)
		}
		if strings.Contains(output, "raw client") != want.raw || strings.Contains(output, "verified as read") != want.verified {
			t.Errorf("%s: the output is\n%s", flags, output)
		}
		if written := consumed.Records * int64(r.Plan.RecordBytes); written > r.Plan.MaxBytes || r.Plan.Partitions != 2 {
			t.Errorf("%s: wrote %d bytes with the plan %+v", flags, written, r.Plan)
		}
	}
	wantNoBenchTopic(t, tr, "")
}

func TestBenchWritesOnlyItsReportToStandardOutput(t *testing.T) {
	tr := singleNode(t).inDirectory()
	for flags, want := range map[string]string{
		"-o -":        `(?s)^<!doctype.*produce limit: .*</html>\n$`,
		"-o - --json": `(?s)^\[.*"limit".*]\n$`,
	} {
		var out strings.Builder
		status := tr.execute(t.Context(), nil, &out, io.Discard, lightBench+flags)
		if files, _ := filepath.Glob("-.*"); status != 0 || files != nil || !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("%s: exit status %d, files %v, output %.200s", flags, status, files, &out)
		}
	}
}

// cancelAt is a writer that cancels a context when a text is written.
type cancelAt struct {
	text   string
	cancel func()
}

func (c cancelAt) Write(p []byte) (int, error) {
	if strings.Contains(string(p), c.text) {
		c.cancel()
	}
	return len(p), nil
}

func TestBenchDeletesItsTopicAfterAnInterruptOrAnError(t *testing.T) {
	tr := singleNode(t).inDirectory()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if status := tr.execute(ctx, nil, io.Discard, cancelAt{"latency: started", cancel}, "bench --rate 10 --max-bytes 1MiB --output DIR/run"); status != int(interrupted) {
		t.Errorf("the exit status after an interrupt is %d", status)
	}
	wantNoBenchTopic(t, tr, "")
	if output, status := tr.try("", lightBench+"--set max.message.bytes=100"); status != 1 || !strings.Contains(output, "MESSAGE_TOO_LARGE") {
		t.Errorf("exit status %d:\n%s", status, output)
	}
	wantNoBenchTopic(t, tr, "")
	if _, err := os.Stat(filepath.Join(tr.dir, "run.html")); err == nil {
		t.Error("a run that failed has a report")
	}
}

func TestBenchNamesTheRightsThatItNeeds(t *testing.T) {
	tr := parallelSecuredNode(t, "user create alice --save DIR/alice.properties")
	const asAlice = lightBench + "--profile DIR/alice.properties"
	denied := func() (output, suggestion string) {
		t.Helper()
		output, status := tr.try("", asAlice)
		m := regexp.MustCompile("permission denied.*`millrace (acl allow .*)`").FindStringSubmatch(output)
		if status != 1 || m == nil || strings.Contains(output, "started") {
			t.Fatalf("exit status %d:\n%s", status, output)
		}
		return output, m[1]
	}
	denied()
	wantNoBenchTopic(t, tr, "")

	// A client that may not delete writes nothing, and names the empty topic that it leaves.
	tr.must("", "acl allow alice create,write,read --topic 'millrace-bench-*'")
	output, suggestion := denied()
	m := regexp.MustCompile("`millrace (topic delete .*)`").FindStringSubmatch(output)
	if m == nil {
		t.Fatalf("the topic is not named:\n%s", output)
	}
	tr.must("", m[1]+" --yes")

	tr.must("", suggestion)
	if output := tr.must("", asAlice); !strings.Contains(output, "Millrace, version unknown") || !strings.Contains(output, "TLS costs") ||
		!strings.Contains(output, "verified as read") {
		t.Errorf("without Describe on the cluster, the output is\n%s", output)
	}
	wantNoBenchTopic(t, tr, "")
}

func TestBenchNamesAQuotaOnFewConsumersOfManyProducers(t *testing.T) {
	tr := singleNode(t).inDirectory()
	tr.must("", "quota set 'client-id=*' --consume 200KiB")
	const bench = "bench --load single-records --tests produce,consume --consumers=false --partitions 4 --duration 4s --max-bytes 20MB"
	if output := tr.must("", bench+" -o DIR/run"); !strings.Contains(output, "consume limit: quota") {
		t.Errorf("the output is\n%s", output)
	}
}

func TestBenchLeavesMostOfADiskFree(t *testing.T) {
	output := singleNode(t).must("", "bench --max-bytes 1000TiB --dry-run")
	if !strings.Contains(output, "--max-bytes is lowered") || strings.Contains(output, "1.1PB") {
		t.Errorf("the output is\n%s", output)
	}
}

func TestBenchCountsTheOverheadOfSmallRecordsAgainstTheDisk(t *testing.T) {
	tr := singleNode(t)
	maxBytes := func(size string) int64 {
		output := tr.must("", "bench --load single-records --max-bytes 1000TiB --dry-run --json --record-size "+size)
		n, _ := strconv.ParseInt(regexp.MustCompile(`"max_bytes": *(\d+)`).FindStringSubmatch(output)[1], 10, 64)
		return n
	}
	// With its key and its batch's header, a value of 33 bytes takes 109.
	if small, large := maxBytes("33"), maxBytes("100KB"); small > large/3 {
		t.Errorf("it would write %d bytes of small values, and %d of large ones", small, large)
	}
}

func TestBenchMistakes(t *testing.T) {
	tr := singleNode(t).inDirectory()
	tr.write("other.json", "{}")
	for _, line := range []string{
		"bench --max-bytes 10MiB --dry-run", "bench --tests consume", "bench --tests speed", "bench --record-size 8", "bench --max-bytes 1KiB", "bench --acks 2",
		"bench --max-bytes 10MiB --replicas 3", "bench --against 127.0.0.1:1", "bench --output DIR/missing/run", "bench report DIR/other.json",
		"bench --load heavy", "bench --load fan-out --full-client", "bench --batch-records -1",
	} {
		tr.run(line)
	}
}

func TestATrialThatFailsKeepsTheOtherResults(t *testing.T) {
	t.Parallel()
	tr := singleNode(t).withFiles()
	tr.wantOutput("", "bench --tests produce --p99 1s --max-bytes 200KiB --partitions 1 -o DIR/run", 0,
		"The search ended early", "too few records", "run.json")
}

func TestBenchLeavesHalfOfTheFreeSpaceDespitePreallocation(t *testing.T) {
	for _, free := range []int64{1 << 30, 10 << 30, 67 << 30, 1 << 40} {
		for _, partitions := range []int{1, 16, 1000} {
			written := roomForValues(load.Cluster{FreeBytes: free}, suite.Plan{Partitions: partitions, Replicas: 1, RecordBytes: 1024})
			taken := written + min(3*written, int64(partitions)*96<<20)
			if written < free/9 || written > free/4 || taken > free/2 {
				t.Errorf("with %d bytes free and %d partitions, it writes %d bytes, which take %d", free, partitions, written, taken)
			}
		}
	}
}
