//go:build long && external

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"millrace/net/runtest"
)

// exampleLockSeconds is the lock of the queue.
const exampleLockSeconds = 6

// exampleWorker is an application that imports an example worker. A job is "NAME SECONDS". Node's handler blocks the event loop.
type exampleWorker struct{ program, module, file, source string }

var exampleWorkers = []exampleWorker{
	{"python3", "worker.py", "app.py", `
import multiprocessing, os, sys, time
from worker import Reject, Worker

def handle(job):
    name, seconds = job["value"].split()
    print("start", name, job["attempt"], flush=True)
    if name == "invalid":
        raise Reject("no such image")
    if name == "generator":
        return (step for step in ())
    if name == "failing":
        raise OSError("disk & \ud800 full")
    if name == "next":  # a child process must not inherit the worker's handling of SIGTERM
        child = multiprocessing.get_context("fork").Process(target=lambda: (os.kill(os.getpid(), 15), time.sleep(600)))
        child.start()
        child.join()
    time.sleep(int(seconds))
    print("done", name, flush=True)

Worker(sys.argv[1].split(","), "jobs", os.environ["WORKER_LOGIN"]).run(handle)
`},
	{"node", "worker.mjs", "app.mjs", `
import { Reject, Worker } from './worker.mjs'

await new Worker(process.argv[2].split(','), 'jobs', process.env.WORKER_LOGIN).run(async (job) => {
  const [name, seconds] = job.value.split(' ')
  console.log('start %s %s', name, String(job.attempt))
  if (name === 'invalid') throw new Reject('no such image')
  if (name === 'generator') return (async function* () {})()
  if (name === 'failing') throw new Error('disk & \ud800 full')
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, seconds * 1000)
  console.log('done', name)
})
`},
}

// workerCluster is three secured node processes with the queue jobs, which has one partition.
type workerCluster struct {
	*secureCluster
	exampleWorker
	nodes map[int]*os.Process
}

func startWorkerCluster(t *testing.T, w exampleWorker) *workerCluster {
	c := &workerCluster{&secureCluster{shell: newShell(t), network: fmt.Sprintf("127.%d.%d.", 1+rand.N(250), rand.N(250))}, w, map[int]*os.Process{}}
	c.env = append(c.env, "XDG_CONFIG_HOME="+t.TempDir(), "MILLRACE_HTTP_SSL_ENABLE=true",
		"MILLRACE_GROUP_SHARE_MIN_RECORD_LOCK_DURATION_MS=1000", "MILLRACE_SHARE_COORDINATOR_STATE_TOPIC_NUM_PARTITIONS=1",
		"MILLRACE_BROKER_SESSION_TIMEOUT_MS=6000") // a busy machine must not cause a failover
	c.run(fmt.Sprintf("millrace security init %[1]s1:29092 %[1]s2:29092 %[1]s3:29092", c.network))
	for id := 1; id <= 3; id++ {
		c.nodes[id] = c.startNode(id, "millrace serve --config server.properties")
	}
	c.awaitReady()
	c.env = append(c.env, "MILLRACE_PROFILE=secure/admin.properties")
	c.run(fmt.Sprintf(`millrace queue create jobs --partitions 1 --lock %ds --attempts 3 --backoff 0s
		millrace user create worker --save worker.properties
		millrace acl allow worker consume --queue jobs`, exampleLockSeconds))
	password := regexp.MustCompile(`password="?([^"\s]+)`).FindStringSubmatch(c.run("cat worker.properties"))[1]
	c.env = append(c.env, "WORKER_LOGIN=worker:"+password, "SSL_CERT_FILE=secure/ca.pem", "NODE_EXTRA_CA_CERTS=secure/ca.pem")
	module, err := filepath.Abs("../../docs/examples/queues/" + w.module)
	if err == nil {
		err = os.WriteFile(filepath.Join(c.dir, w.file), []byte(w.source), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.run(fmt.Sprintf("cp %q .", module))
	return c
}

func (c *workerCluster) httpAddress(id int) string { return fmt.Sprintf("%s%d:29644", c.network, id) }

func (c *workerCluster) send(name string, seconds int) {
	c.run(fmt.Sprintf("echo %s %d | millrace produce jobs", name, seconds))
}

func (c *workerCluster) leader() int {
	return int(regexp.MustCompile(`"leader": ?(\d)`).FindStringSubmatch(c.run("millrace topic describe jobs --json"))[1][0] - '0')
}

// awaitEmpty waits until the queue has no unfinished job.
func (c *workerCluster) awaitEmpty() {
	c.t.Helper()
	runtest.Until(c.t, time.Minute, "the queue is empty", func() bool { return c.hasJobs(0, 0) })
}

func (c *workerCluster) hasJobs(ready, locked int) bool {
	out, _ := c.command("millrace queue describe jobs --json").Output()
	got := struct{ Ready, Locked, Retrying *int }{}
	if json.Unmarshal(out, &got) != nil || got.Ready == nil || got.Locked == nil || got.Retrying == nil {
		return false
	}
	return *got.Ready == ready && *got.Locked == locked && *got.Retrying == 0
}

// runningWorker is a process with the file of its standard output.
type runningWorker struct {
	t      *testing.T
	cmd    *exec.Cmd
	output string
}

// startWorker runs a file with the address first, followed by those of all nodes.
func (c *workerCluster) startWorker(file, first string) runningWorker {
	urls := "https://" + strings.Join([]string{first, c.httpAddress(1), c.httpAddress(2), c.httpAddress(3)}, ",https://")
	output := filepath.Join(c.t.TempDir(), "output")
	cmd := c.command(fmt.Sprintf("exec %s %s %s jobs >%q", c.program, file, urls, output))
	cmd.Stderr, cmd.Cancel = c.t.Output(), func() error { return cmd.Process.Kill() }
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { cmd.Wait() })
	return runningWorker{c.t, cmd, output}
}

func (w runningWorker) printed() string {
	text, _ := os.ReadFile(w.output)
	return string(text)
}

func (w runningWorker) await(text string) {
	w.t.Helper()
	runtest.Until(w.t, time.Minute, "the worker prints "+text, func() bool { return strings.Contains(w.printed(), text) })
}

// stop sends SIGTERM, and expects a clean exit and an output that matches a pattern.
func (w runningWorker) stop(pattern string) {
	w.t.Helper()
	w.cmd.Process.Signal(syscall.SIGTERM)
	w.wantExit(pattern)
}

func (w runningWorker) wantExit(pattern string) {
	w.t.Helper()
	if err := w.cmd.Wait(); err != nil || !regexp.MustCompile("^"+pattern+"$").MatchString(w.printed()) {
		w.t.Fatalf("the worker ended with %v, and printed %q; want %q", err, w.printed(), pattern)
	}
}

// hangingProxy forwards connections to a node until hang is called. Then it keeps them open, and drops their data.
func (c *workerCluster) hangingProxy(id int) (address string, hang func()) {
	listener, err := net.Listen("tcp", fmt.Sprintf("%s%d:0", c.network, id)) // the certificate has this host
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { listener.Close() })
	var hung atomic.Bool
	forward := func(to io.WriteCloser, from io.Reader) {
		defer to.Close()
		buffer := make([]byte, 4096)
		for n, err := from.Read(buffer); err == nil; n, err = from.Read(buffer) {
			if !hung.Load() {
				to.Write(buffer[:n])
			}
		}
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			if node, err := net.Dial("tcp", c.httpAddress(id)); err == nil {
				go forward(node, client)
				go forward(client, node)
			}
		}
	}()
	return listener.Addr().String(), func() { hung.Store(true) }
}

func TestTheExampleWorkers(t *testing.T) {
	for _, w := range exampleWorkers {
		t.Run(w.program, func(t *testing.T) {
			t.Parallel()
			c := startWorkerCluster(t, w)
			c.runsAsAProgram()
			c.doesASlowJobOnceAlthoughItsNodeHangs()
			c.finishesItsJobOnSIGTERM()
			c.leavesNoJobLockedThatArrivesDuringItsShutdown()
			c.reportsFailures()
			c.losesNoJobWhenTheLeaderGets(syscall.SIGSTOP).Signal(syscall.SIGCONT)
			runtest.Until(t, time.Minute, "the node is back", func() bool { return c.command("millrace cluster status").Run() == nil })
			c.losesNoJobWhenTheLeaderGets(syscall.SIGKILL)
		})
	}
}

func (c *workerCluster) runsAsAProgram() {
	c.send("hello", 0)
	w := c.startWorker(c.module, c.httpAddress(1))
	w.await("hello 0")
	w.stop("hello 0\n")
	c.expectRefusal(fmt.Sprintf("WORKER_LOGIN=worker:wrong %s %s https://%s jobs", c.program, c.module, c.httpAddress(1)), "status 401")
	c.expectRefusal(fmt.Sprintf("%s %s http://%s jobs", c.program, c.module, c.httpAddress(1)), "a login needs https")
}

func (c *workerCluster) doesASlowJobOnceAlthoughItsNodeHangs() {
	proxy, hang := c.hangingProxy(1)
	c.send("slow", 3*exampleLockSeconds)
	w := c.startWorker(c.file, proxy)
	w.await("start slow")
	hang()
	idle := c.startWorker(c.file, c.httpAddress(2)) // gets the job if the lock expires
	w.await("done slow")
	c.awaitEmpty()
	idle.cmd.Process.Signal(syscall.SIGTERM)
	w.stop("start slow 1\ndone slow\n")
	idle.wantExit("")
}

func (c *workerCluster) finishesItsJobOnSIGTERM() {
	c.send("current", exampleLockSeconds+1)
	c.send("next", 0)
	w := c.startWorker(c.file, c.httpAddress(1))
	w.await("start current")
	w.stop("start current 1\ndone current\n")
	runtest.Until(c.t, time.Minute, "only the next job is left", func() bool { return c.hasJobs(1, 0) })
}

func (c *workerCluster) leavesNoJobLockedThatArrivesDuringItsShutdown() {
	w := c.startWorker(c.file, c.httpAddress(1))
	w.await("done next")
	c.awaitEmpty()
	w.cmd.Process.Signal(syscall.SIGTERM)
	c.send("late", 0)
	w.wantExit("start next 1\ndone next\n(start late 1\ndone late\n)?")
	if !strings.Contains(w.printed(), "late") { // the poll had ended before the job came
		w = c.startWorker(c.file, c.httpAddress(1))
		w.await("done late")
		w.stop("start late 1\ndone late\n")
	}
}

func (c *workerCluster) reportsFailures() {
	c.send("invalid", 0)
	c.send("failing", 0)
	w := c.startWorker(c.file, c.httpAddress(1))
	w.await("start failing 3")
	w.stop("start invalid 1\nstart failing 1\nstart failing 2\nstart failing 3\n")
	c.awaitEmpty()
	c.expectOutput("millrace consume dlq.jobs --count 2 --follow", "invalid 0")
	c.expectOutput("millrace queue dead jobs", "Reject: no such image")

	// A generator has not run when the handler returns it, so the job is not done.
	c.send("generator", 0)
	w = c.startWorker(c.file, c.httpAddress(1))
	w.await("start generator 3")
	w.stop("start generator 1\nstart generator 2\nstart generator 3\n")
	c.awaitEmpty()
}

// losesNoJobWhenTheLeaderGets signals the node that leads the partition and serves the worker, while the worker has a job. That
// ends the lock, so the job runs again. It returns the node.
func (c *workerCluster) losesNoJobWhenTheLeaderGets(signal syscall.Signal) *os.Process {
	leader := c.leader()
	c.send("held", exampleLockSeconds/2)
	c.send("waiting", 0)
	w := c.startWorker(c.file, c.httpAddress(leader))
	w.await("start held")
	c.nodes[leader].Signal(signal)
	w.await("done waiting")
	c.awaitEmpty()
	w.stop(`start held 1\ndone held\n(start held \d\ndone held\n|start waiting \d\ndone waiting\n)+`)
	return c.nodes[leader]
}
