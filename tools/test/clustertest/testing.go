package clustertest

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"millrace/net/runtest"
)

// Main runs the tests of a package, several clusters at a time. With more of them, nodes miss heartbeats on a busy machine.
func Main(m *testing.M) {
	runtest.SetParallelism(5)
	// All nodes share this process. With GOMAXPROCS=2, they would all pause whenever the kernel preempts its two running threads.
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), 8))
	m.Run()
}

// admission lets one test at a time wait in awaitProcessor.
var admission sync.Mutex

// awaitProcessor delays a new cluster while the goroutines of this process wait long for a processor. Even idle nodes use some CPU,
// so on a busy machine another cluster would make all of them miss heartbeats.
func awaitProcessor(t testing.TB) {
	const samples, maxDelay = 10, 15 * time.Millisecond
	admission.Lock()
	defer admission.Unlock()
	for deadline := time.Now().Add(Timeout); time.Now().Before(deadline); time.Sleep(250 * time.Millisecond) {
		began := time.Now()
		for range samples {
			runtime.Gosched() // resumes after the goroutines that are ready to run
			time.Sleep(time.Millisecond)
		}
		if time.Since(began) < samples*maxDelay {
			return
		}
	}
	t.Log("the machine is overloaded")
}

// T returns the test that owns the cluster.
func (c *Cluster) T() testing.TB { return c.t }

// Cluster returns the node's cluster.
func (n *Node) Cluster() *Cluster { return n.cluster }
