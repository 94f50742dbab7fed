//go:build long

package cli

import (
	"bufio"
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"millrace/broker/brokertest"
	"millrace/tools/test/clustertest"
)

func (tr *transcript) maskMachine() {
	tr.mask(`Cluster \S+ has`, "Cluster ID has")
	tr.mask(`(online +\S+) +\S+ +\S+ +/\S+`, "$1  FREE  TOTAL  DIR")
	tr.mask(`("(cluster_id|path|free_bytes|total_bytes)": )[^,\n]+`, "${1}...")
}

func TestClusterStatus(t *testing.T) {
	tr := singleNode(t).withOrders()
	tr.maskMachine()
	tr.run("cluster status")
	tr.run("cluster status --json")
}

func TestClusterStatusWhileNodesAreDown(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Controllers: 1})
	var addrs []string
	for _, n := range c.Brokers {
		addrs = append(addrs, n.Addr)
	}
	tr := newTranscript(t, strings.Join(addrs, ","))
	tr.maskMachine()
	tr.mask(`(online +)\S+`, "${1}DATA")
	c.CreateTopic("orders", [][]int32{{1, 2, 3}})
	c.CreateTopic("payments", [][]int32{{1, 3}}, "min.insync.replicas", "2")
	c.CreateTopic("single", [][]int32{{3}})
	for _, n := range c.Brokers {
		tr.await("topic list --brokers "+n.Addr, "single")
	}
	tr.run("cluster status")

	c.Stop(c.Node(3))
	for _, n := range c.Brokers[:2] {
		tr.await("cluster status --brokers "+n.Addr, "broker 3 is down")
	}
	tr.run("cluster status")
	tr.run("topic describe single")
	tr.pipe("one", "produce orders")
	tr.run("consume orders")
	tr.run("topic list 's*'")
	tr.pipe("one", "produce single --timeout 1s")

	c.Crash(c.Node(4))
	if output, status := tr.try("", "cluster status --timeout 2s"); status != 1 || !strings.Contains(output, "no controller answers") {
		t.Errorf("exit status %d:\n%s", status, output)
	}
}

func TestConsumeReadsThePartitionsThatAreNotOffline(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Controllers: 1})
	c.CreateTopic("split", [][]int32{{1}, {3}})
	tr := newTranscript(t, c.Node(1).Addr)
	tr.await("topic list", "split")
	tr.must("first", "produce split --partition 0")
	tr.must("second", "produce split --partition 1")
	c.Stop(c.Node(3))
	const cause = "partition split-1 is offline, because broker 3 is down"
	tr.await("topic list", cause)
	tr.wantOutput("", "consume split", 1, "WARNING: "+cause, "first\n", "the output lacks partition 1; "+cause)

	ctx, cancel := context.WithTimeout(t.Context(), clustertest.Timeout)
	defer cancel()
	printed, out := io.Pipe()
	go func() {
		defer out.Close()
		tr.execute(ctx, strings.NewReader(""), out, io.Discard, "consume split --follow --count 2")
	}()
	lines := bufio.NewReader(printed)
	first, _ := lines.ReadString('\n')
	c.Start(c.Node(3))
	if rest, _ := io.ReadAll(lines); first != "first\n" || string(rest) != "second\n" {
		t.Errorf("got %q, and %q after the broker has returned", first, rest)
	}
}

func TestClusterStatusReportsAStoppedVoter(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{})
	tr := newTranscript(t, c.Node(1).Addr)
	tr.await("cluster status", "The cluster is healthy")
	c.Crash(c.Node(3))
	tr.await("cluster status", "voter 3 is not in contact")
	c.Start(c.Node(3))
	tr.await("cluster status", "The cluster is healthy")
}

func TestClusterStatusWarnsOfAListenerWithoutAuthentication(t *testing.T) {
	n := brokertest.Start(t, map[string]string{"listeners": "PLAINTEXT://0.0.0.0:0", "advertised.listeners": "PLAINTEXT://127.0.0.1:0"})
	_, address, _ := strings.Cut(n.Addr, "advertised as ")
	output, status := newTranscript(t, address).try("", "cluster status")
	if status != 0 || !strings.Contains(output, "WITHOUT AUTHENTICATION") || !strings.Contains(output, "broker 1: PLAINTEXT://0.0.0.0:0") {
		t.Errorf("exit status %d:\n%s", status, output)
	}
}

// wantOutput runs a command line, and fails the test unless it has the exit status and prints all the texts.
func (tr *transcript) wantOutput(input, line string, status int, texts ...string) {
	tr.t.Helper()
	output, got := tr.try(input, line)
	if got != status || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(output, text) }) {
		tr.t.Errorf("%s: want the exit status %d and %q, got %d:\n%s", line, status, texts, got, output)
	}
}

func TestVerbsNameTheMissingControllerAsTheCause(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Detectors: clustertest.Session | clustertest.Election})
	c.CreateTopic("orders", [][]int32{{2, 1, 3}})
	c.Crash(c.Node(2), c.Node(3))
	c.Await("node 1 misses the controller", func() bool { return c.Node(1).Metric("quorum_leader") < 0 })
	const note, cause = "WARNING: broker 1 has no controller", "a majority of the voters; see `millrace cluster status`"
	tr := newTranscript(t, c.Node(1).Addr)
	var verbs sync.WaitGroup
	verbs.Go(func() { tr.wantOutput("one", "produce orders --timeout 2s", 1, note, cause) })
	verbs.Go(func() { tr.wantOutput("", "consume orders --timeout 2s", 1, note, cause) })
	verbs.Go(func() { tr.wantOutput("", "group list --timeout 2s", 1, note, cause) })
	verbs.Go(func() {
		tr.wantOutput("", "topic describe orders --timeout 2s", 0, note, "out of date", "an unknown size")
	})
	verbs.Go(func() { tr.wantOutput("", "cluster status", 1, "no controller answers", "unavailable", "writes fail") })
	verbs.Wait()
}

func TestClusterStatusWarnsOfACertificateThatEndsSoon(t *testing.T) {
	tr := parallelSecuredNode(t, "security renew DIR/node1/node.pem --dir DIR --valid 5d")
	tr.await("cluster status", "the certificate of listener")
	tr.wantOutput("", "cluster status", 0, "millrace security renew", "The cluster is healthy")
}

func TestABalancePlanShowsWhoLeadsNow(t *testing.T) {
	tr, c := threeBrokers(t, slices.Repeat([][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}, 2))
	c.Stop(c.Node(3))
	c.Start(c.Node(3))
	tr.await("cluster status", "The cluster is healthy")
	tr.wantOutput("", "cluster balance --dry-run", 0, "4->2", "0->2")
	tr.wantOutput("", "cluster status", 0, "the leaders are uneven", "run `millrace cluster elect`", "the quorum has 1 voter")
}

func TestADrainThatWaitsSaysWhy(t *testing.T) {
	tr, c := threeBrokers(t, [][]int32{{1, 3}})
	c.Stop(c.Node(3))
	ctx, cancel := context.WithTimeout(t.Context(), clustertest.Timeout)
	defer cancel()
	notes, errOut := io.Pipe()
	go func() {
		defer errOut.Close()
		tr.execute(ctx, strings.NewReader(""), io.Discard, errOut, "cluster drain 1 --yes")
	}()
	line, _ := bufio.NewReader(notes).ReadString('\n')
	cancel()
	io.Copy(io.Discard, notes)
	if !strings.Contains(line, "The move of orders-0 is waiting: the replica on broker 3 is out of sync") {
		t.Errorf("got the note %q", line)
	}
}

func TestClusterStatusSaysThatItCannotCheckHiddenTopics(t *testing.T) {
	t.Parallel()
	c := clustertest.StartWithUsers(t, clustertest.Options{Single: true})
	c.CreateTopic("orders", [][]int32{{1}})
	n := c.Node(1)
	n.Allow("alice", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, "kafka-cluster")
	tr := newTranscript(t, n.UsersAddr())
	const line = "cluster status --mechanism PLAIN --password-file - --user alice"
	tr.wantOutput("alice\n", line, 0, "topics that you may not describe", "not everything could be checked")
	n.Allow("alice", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "*")
	tr.wantOutput("alice\n", line, 0, "The cluster is healthy")
}

func TestListsWarnOfPartitionsThatAreOfflineWhileAllBrokersRun(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Controllers: 1})
	third := c.Node(3)
	third.Props["metadata.log.dir"], third.Props["cordoned.log.dirs"] = third.Dirs[0], third.Dirs[0]
	third.Dirs = append(third.Dirs, third.Dirs[0]+"-second")
	c.Start(c.Nodes...)
	c.CreateTopic("orders", [][]int32{{3}})
	tr := newTranscript(t, c.Node(1).Addr)
	tr.must("first", "produce orders")
	third.Disks[1].Faults.FailNext(unix.EIO)
	tr.try("second", "produce orders --timeout 1s")
	tr.await("topic describe orders", "no replica can lead")
	for _, line := range []string{"group list", "txn list", "queue list"} {
		tr.wantOutput("", line, 0, "WARNING: partition orders-0 is offline")
	}
}

func TestClusterCanStop(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{})
	tr := newTranscript(t, c.Node(1).Addr)
	c.CreateTopic("orders", [][]int32{{1, 2, 3}, {2, 3, 1}})
	c.CreateTopic("pair", [][]int32{{1, 2}})
	c.CreateTopic("strict", [][]int32{{2, 3}}, "min.insync.replicas", "2")
	c.CreateTopic("single", [][]int32{{3}})
	tr.await("topic list", "single")
	tr.run("cluster can-stop 1")
	tr.run("cluster can-stop 3 --wait 1h")
	tr.run("cluster can-stop 3 --accept-outage --json")
	tr.run("cluster can-stop 7")

	c.Stop(c.Node(3))
	tr.await("cluster status", "voter 3 is not in contact")
	tr.run("cluster can-stop 1 --accept-outage")
	tr.run("cluster can-stop 2 --accept-outage") // it has the last in-sync replica of the topic strict
	c.Start(c.Node(3))
	tr.run("cluster can-stop 1 --wait 1m")
}
