//go:build long

package cli

import (
	"io"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// maskFigures hides the age of the oldest job and the rates, which end the row of a queue.
func (tr *transcript) maskFigures() *transcript {
	tr.mask(`(?m)^(\S+(?: +\d+){5}) +\S+ +[\d.]+ +[\d.]+$`, "$1  AGE  RATE  RATE")
	return tr
}

func TestQueueCreateAndAlter(t *testing.T) {
	t.Parallel()
	tr := singleNode(t, "topic create early").maskFigures()
	tr.run("queue list")
	tr.run("queue create jobs --ttl soon")
	tr.run("queue create jobs --attempts 50")
	tr.run("queue create jobs --ordered --priorities")
	tr.run("queue create jobs --dry-run")
	tr.run("queue create jobs")
	tr.run("queue create jobs --json")
	tr.run("queue create jobs --attempts 3 --max-bytes 1GiB")
	tr.run("queue alter jobs")
	tr.run("queue alter jobs --attempts=3 --max-bytes=1GiB --priorities --lock 45s --filter 'kg > 3' --partitions 2")
	tr.run("queue alter jobs --max-bytes none --backoff none --priorities=false --json")
	tr.run("queue alter jobs --partitions 1")
	tr.run("queue alter jobs --replicas 3")
	tr.run("topic add-partitions jobs 1")
	tr.run("topic alter jobs --set retention.ms=1d")
	tr.must("", "config set --group jobs share.isolation.level=read_uncommitted")
	tr.run("queue describe jobs")
	tr.run("queue alter jobs --repair")
	tr.run("queue describe early")
	tr.run("queue create early")
	tr.run("queue create early --adopt")
	tr.run("queue describe job")
}

func TestQueuePurgeAndDelete(t *testing.T) {
	t.Parallel()
	tr := singleNode(t, "queue create jobs").maskFigures()
	tr.must("bad\n", "produce jobs")
	tr.run("consume jobs --share jobs --from end --count 1 --ack reject")
	tr.await("queue list --json", `"dead": 1`)
	tr.await("topic describe jobs --json", `"start_offset": 1`)
	tr.must("a\nb\n", "produce jobs")
	tr.must("later\n", "produce jobs --delay 1h --ttl 1h")
	tr.await("queue list --json", `"ready": 2,`)
	tr.await("queue list --json", `"delayed": 1,`)
	tr.run("queue list")
	tr.run("consume jobs")
	tr.run("queue delete jobs")
	tr.run("queue purge jobs")
	tr.run("queue purge jobs --yes")
	tr.await("queue list --json", `"delayed": 0,`)
	tr.run("queue list")
	tr.run("queue purge jobs --dead-letters --yes --json")
	tr.run("queue delete jobs --yes --json")
	tr.run("queue delete jobs --yes")
	tr.run("topic list")
}

func TestAProducerAndAWorkerOfAQueueNeedOneGrantEach(t *testing.T) {
	tr := parallelSecuredNode(t, "user create shop --save DIR/shop.properties", "user create resizer --save DIR/resizer.properties", "queue create jobs")
	tr.run("acl allow shop produce --queue jobs")
	tr.run("acl allow resizer consume --queue jobs")
	tr.run("acl allow resizer alter --queue jobs")
	tr.pipe("resize\n", "produce jobs --ttl 1h --profile DIR/shop.properties")
	tr.run("consume jobs --share jobs --profile DIR/resizer.properties")
	tr.await("queue describe jobs --json --profile DIR/resizer.properties", `"warnings": []`)
	tr.run("queue purge jobs --yes --profile DIR/resizer.properties")

	// The last of the rights is missing, and nothing is created.
	tr.must("", "acl allow shop all --topic * --group *")
	tr.run("queue create mail --profile DIR/shop.properties")
	tr.run("queue delete mail --yes")
}

func TestAnOrderedQueueGetsPartitionsOnlyWhileItIsEmpty(t *testing.T) {
	t.Parallel()
	tr := singleNode(t)
	tr.run("queue create payments --ordered")
	tr.must("a:1\n", "produce payments --key-separator :")
	tr.run("queue alter payments --partitions 2")
	tr.run("consume payments --share payments")
	tr.run("queue alter payments --partitions 2")
}

func TestTheDocumentedRightsDeleteAQueueAndLesserOnesSayWhatStays(t *testing.T) {
	tr := parallelSecuredNode(t, "user create ops --save DIR/ops.properties", "queue create secret")
	const asOps = " --profile DIR/ops.properties"
	tr.wantOutput("", "queue list"+asOps, 0, "no queues that you may describe")
	tr.wantOutput("", "queue work secret --count 1"+asOps+" -- true", 1, "acl allow ops consume --queue secret`")
	tr.wantOutput("", "queue describe secret"+asOps, 1, "acl allow ops describe --queue secret`")

	tr.must("", "acl allow ops all --topic jobs --topic dlq.jobs --group jobs --group millrace-redrive.dlq.jobs")
	tr.must("", "acl allow ops alter-configs --cluster")
	tr.must("", "queue create jobs"+asOps)
	tr.must("bad\n", "produce jobs")
	tr.must("", "consume jobs --share jobs --count 1 --ack reject")
	tr.await("queue describe jobs --json", `"dead": 1`)
	tr.wantOutput("", "queue purge jobs --dead-letters --yes"+asOps, 1, "describe-configs")
	tr.wantOutput("", "queue delete jobs"+asOps, 1, "but not its dead letters", "dlq.jobs stays with 1 dead letter", "describe-configs group *")
	tr.wantOutput("", "queue delete jobs --dry-run --json"+asOps, 0, `"dead_letters": null`)

	tr.must("", "acl allow ops describe-configs --group *")
	tr.wantOutput("", "queue delete jobs --yes"+asOps, 0, "and 1 dead letter (topics jobs, dlq.jobs)")

	tr.must("", "acl allow ops describe --queue secret")
	tr.await("queue describe secret --json"+asOps, `"warnings": []`)
}

// closedPipe fails every write.
type closedPipe struct{}

func (closedPipe) Write([]byte) (int, error) { return 0, syscall.EPIPE }

func TestJobsThatCannotBeWrittenStayInTheQueue(t *testing.T) {
	t.Parallel()
	tr := singleNode(t, "queue create jobs --backoff none")
	tr.must("a\nb\n", "produce jobs")
	tr.execute(t.Context(), strings.NewReader(""), closedPipe{}, io.Discard, "consume jobs --share jobs")
	tr.wantOutput("", "consume jobs --share jobs", 0, "a\n", "b\n")
}

func TestRiskySettingsAndWorkersAreWarnedOf(t *testing.T) {
	t.Parallel()
	tr := singleNode(t, "topic create early --partitions 2")
	tr.wantOutput("", "queue create jobs --lock 2h", 1, "allows 15s to 1h", "can extend its lock")
	tr.wantOutput("", "queue create video --lock 5m", 0)
	tr.wantOutput("", "queue create jobs --ordered --partitions 4", 0, "partitioner=murmur2_random")
	tr.wantOutput("", "queue create early --ordered --adopt", 0, "partitioner=murmur2_random")
	tr.wantOutput("", "queue alter jobs --attempts 2", 0, "fewer than 3 attempts")
	tr.client(kgo.ShareGroup("mistyped"), kgo.ConsumeTopics("jobs"))
	tr.await("queue describe jobs", "Share group mistyped reads the topic")
}
