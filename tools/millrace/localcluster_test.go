package main

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"testing"
)

// freePorts returns the first of n consecutive free ports. They are below the range from which the system picks ports.
func freePorts(t *testing.T, n int) int {
	isFree := func(port int) bool {
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		return err == nil && l.Close() == nil
	}
	for range 100 {
		first, free := 20_000+rand.IntN(8000), 0
		for free < n && isFree(first+free) {
			free++
		}
		if free == n {
			return first
		}
	}
	t.Fatalf("there are no %d consecutive free ports", n)
	return 0
}

func TestMakeClusterReplicatesARecordToThreeNodesAndServesSchemas(t *testing.T) {
	t.Parallel()
	sh, port := newShell(t), freePorts(t, 12)
	cluster := sh.makeCommand("make cluster", port+9,
		fmt.Sprintf("--port %d --controller-port %d --http-port %d --set log.slab.bytes=16MiB", port, port+3, port+6))
	output := sh.start(cluster)
	defer cluster.Wait()
	defer cluster.Cancel()
	bootstrap := fmt.Sprintf("127.0.0.1:%d,127.0.0.1:%d,127.0.0.1:%d", port, port+1, port+2)
	for !strings.Contains(output.Text(), bootstrap) {
		if !output.Scan() {
			t.Fatal("the cluster has ended before it named its brokers")
		}
	}
	go func() {
		for output.Scan() { // the nodes' logs must not fill the pipe
		}
	}()
	sh.env = append(sh.env, "MILLRACE_BROKERS="+bootstrap)
	got := sh.run("millrace topic create events --replicas 3; echo hello | millrace produce events; millrace consume events")
	if !strings.Contains(got, "hello\n") {
		t.Errorf("the record was not read:\n%s", got)
	}
	sh.run(`echo '"string"' | millrace schema register events-value - --type avro`)
	for node := range localNodes {
		resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/subjects/events-value/versions/1", port+9+node))
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Errorf("the registry of node %d answers %s", node+1, resp.Status)
		}
	}
}
