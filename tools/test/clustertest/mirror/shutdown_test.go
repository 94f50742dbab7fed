package mirror

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/net/runtest"
	ct "millrace/tools/test/clustertest"
)

// shutDownWithoutDraining gives the requests in progress no time, so that the shutdown waits only for the node's own work.
func shutDownWithoutDraining(t *testing.T, n *ct.Node) {
	t.Helper()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	node, stopped := n.Broker, make(chan struct{})
	go func() {
		defer close(stopped)
		_ = node.Shutdown(ended) // it may report that the context has ended
	}()
	select {
	case <-stopped:
	case <-time.After(ct.Timeout):
		t.Fatal("the shutdown hangs")
	}
}

func TestAShutdownWaitsUntilAnInterruptedPromotionHasMadeTheSourceWritable(t *testing.T) {
	t.Parallel()
	source, c := ct.Start(t, ct.Options{Single: true}), ct.Start(t, ct.Options{Single: true})
	source.CreateTopic("t", ct.OnFirst)
	ct.Transact(t, source.Client(ct.LongTransactions...), "t", "v", 1) // it keeps the promotion waiting
	c.Mirror(mirrors.Command{Verb: mirrors.Create, Settings: source.AsSource()})
	c.AwaitCopy(source, "t", 0)
	startPromotion(c, source)

	// The source answers late, so that a shutdown that does not wait ends first. A busy machine cannot fail the test.
	disk := source.Node(1).Disks[0].Faults
	disk.Hold()
	resume := time.AfterFunc(300*time.Millisecond, disk.Resume)
	shutDownWithoutDraining(t, c.Node(1))
	if resume.Stop() {
		disk.Resume()
		t.Error("the shutdown has ended before the source could answer")
	}
	if holders := source.Node(1).TopicConfig("t", "read.only.by"); holders != "" {
		t.Errorf("after the shutdown, the source's topic has read.only.by=%s", holders)
	}
}

func TestAShutdownGivesUpOnACommandThatHangsInReadingItsCredentials(t *testing.T) {
	runtest.SkipUnlessLong(t)
	t.Parallel()
	dir := t.TempDir()
	truststore, configFile := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "source.properties")
	ct.Must(t, syscall.Mkfifo(truststore, 0o600)) // it stands for a file on a mount that hangs
	ct.Must(t, os.WriteFile(configFile, []byte("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location="+truststore), 0o600))
	c := ct.Start(t, ct.Options{Single: true})
	create := mirrors.Command{Verb: mirrors.Create, Settings: mirrors.Settings{Source: []string{"127.0.0.1:1"}, ConfigFile: configFile}}
	conn := c.Node(1).Dial()
	_, err := conn.Write(conn.Frame(mirrors.CommandCall.Request(ct.MirrorName, create)))
	ct.Must(t, err)

	// The FIFO opens for writing only while the command has it open, and the command's read then blocks until it is closed.
	var writer *os.File
	c.Await("the command opens the truststore", func() bool {
		writer, err = os.OpenFile(truststore, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		return err == nil
	})
	defer writer.Close()
	ct.Must(t, os.Remove(truststore)) // so that no later read blocks

	shutDownWithoutDraining(t, c.Node(1))
	if !c.Node(1).Logged("a mirror command is still in progress") {
		t.Error("the node has not logged that it gave up on the command")
	}
}

func TestANodeThatIsCutOffLeavesTheSourceReadOnlyAfterAnotherNodesPromotion(t *testing.T) {
	runtest.SkipUnlessLong(t)
	t.Parallel()
	source, c := ct.Start(t, ct.Options{Single: true}), ct.Start(t, ct.Options{Detectors: ct.Session, Controllers: 1})
	source.CreateTopic("t", ct.OnFirst)
	txn := source.Client(ct.LongTransactions...)
	ct.Transact(t, txn, "t", "v", 1) // it keeps the first promotion waiting
	c.Mirror(mirrors.Command{Verb: mirrors.Create, Settings: source.AsSource()})
	c.AwaitCopy(source, "t", 0)
	cutOff := c.Node(3)
	conn := cutOff.Dial()
	_, err := conn.Write(conn.Frame(mirrors.CommandCall.Request(ct.MirrorName, mirrors.Command{Verb: mirrors.Promote})))
	ct.Must(t, err)
	source.Await("the source is read-only", func() bool { return source.Node(1).Logged("config changed", "read.only") })

	c.Cut(cutOff, c.Nodes...)
	ct.EndTransaction(t, txn, kgo.TryCommit)
	c.Mirror(mirrors.Command{Verb: mirrors.Promote})
	shutDownWithoutDraining(t, cutOff) // the first promotion gives up
	if code := source.Node(1).TryProduce("t", ct.AcksAll, ct.Timeout, "lost"); code != kerr.PolicyViolation.Code {
		t.Errorf("a write to the source after the promotion got %v", kerr.ErrorForCode(code))
	}
}

func TestADelayedRequestOfAnEarlierPromotionDoesNotMakeThePromotedSourceWritable(t *testing.T) {
	t.Parallel()
	source, c := ct.Start(t, ct.Options{Single: true}), ct.Start(t, ct.Options{Single: true})
	source.CreateTopic("t", ct.OnFirst)
	txn := source.Client(ct.LongTransactions...)
	ct.Transact(t, txn, "t", "v", 1) // it keeps the first promotion waiting
	c.Mirror(mirrors.Command{Verb: mirrors.Create, Settings: source.AsSource()})
	c.AwaitCopy(source, "t", 0)
	startPromotion(c, source)
	var holder string
	source.Await("the entry is visible", func() bool {
		holder = source.Node(1).TopicConfig("t", "read.only.by")
		return holder != ""
	})
	c.Stop(c.Node(1))
	c.Start(c.Node(1))
	ct.EndTransaction(t, txn, kgo.TryCommit)
	c.Mirror(mirrors.Command{Verb: mirrors.Promote})

	// This is how the first promotion has undone its freeze.
	delayed := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "read.only.by", Op: kmsg.IncrementalAlterConfigOpSubtract, Value: &holder},
		},
	}}}
	resp, err := delayed.RequestWith(t.Context(), source.Client())
	ct.Must(t, err)
	ct.Must(t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	if code := source.Node(1).TryProduce("t", ct.AcksAll, ct.Timeout, "lost"); code != kerr.PolicyViolation.Code {
		t.Errorf("a write to the source after the promotion got %v", kerr.ErrorForCode(code))
	}
}
