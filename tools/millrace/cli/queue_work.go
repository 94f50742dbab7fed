package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"millrace/net/wait"
	"millrace/tools/client/admin"
	"millrace/tools/client/content"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
	"millrace/tools/millrace/platform"
)

const (
	maxConcurrency = 1000
	// jobWait is how long one receive waits.
	jobWait = 20 * time.Second
)

// queueWorker runs a command for each job of a queue.
type queueWorker struct {
	concurrency int
	count       uint64 // 0 means no limit
	idle        duration
	decode      bool

	s       *session
	name    string
	command []string
	queue   *queues.Leaders
	decoder *jobDecoder   // nil without --decode
	busy    chan struct{} // a semaphore with an element for each job

	// taking ends when no further jobs may be taken, and living when the commands must be killed.
	taking, living context.Context
	drain          context.CancelCauseFunc
	signalled      chan struct{} // closed at the first signal that asks the worker to end

	accepted, released, lost atomic.Int64
	configsDenied            atomic.Bool // the group's configs are not asked for again, because each denial is audited
}

func queueWorkCommand() *cobra.Command {
	w := &queueWorker{}
	cmd := &cobra.Command{
		Use:   "work QUEUE [flags] -- COMMAND...",
		Short: "Run a command for each job of a queue",
		Long: "Run a command for each job of a queue. The job is accepted if the command exits with status 0, and is otherwise released\n" +
			"for another attempt. Its lock is extended while the command runs. If the lock is lost, the command is stopped.\n\n" +
			"A job that fails its last attempt becomes a dead letter with the exit status and the last 1 KiB of the command's standard\n" +
			"error. If that output has secrets, let the command redirect it, as in sh -c './resize.sh 2>&1'.\n\n" +
			"The command gets the job's value on standard input. Its environment has MILLRACE_JOB_KEY, MILLRACE_JOB_ATTEMPT,\n" +
			"MILLRACE_JOB_QUEUE, MILLRACE_JOB_PARTITION, MILLRACE_JOB_OFFSET, MILLRACE_JOB_TIMESTAMP and MILLRACE_JOB_HEADER_NAME.\n\n" +
			"The first SIGINT or SIGTERM lets the running commands finish. The second kills them and releases their jobs.",
		Example: "  millrace queue work jobs --concurrency 4 -- ./resize.sh\n" +
			"  millrace queue work jobs --idle 5s -- sh -c 'echo \"$MILLRACE_JOB_KEY: $(cat)\"'",
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 1 || len(args) < 2 {
				return fmt.Errorf("give the queue, then --, and then the command; usage: %s", cmd.UseLine())
			}
			return arguments(2, 2)(cmd, args[:2])
		},
	}
	cmd.Flags().IntVar(&w.concurrency, "concurrency", 1, "run up to `N` commands at a time")
	cmd.Flags().Uint64Var(&w.count, "count", 0, "exit after `N` jobs, whether they succeed or not")
	cmd.Flags().Var(&w.idle, "idle", "exit when there has been nothing to do for this long, and every partition answers")
	cmd.Flags().BoolVar(&w.decode, "decode", false, "give the command a value in Avro, Protobuf or JSON Schema as JSON")
	addRegistryFlag(cmd)
	return onlineFor(oneQueueOrTopic, cmd, w.run)
}

func (w *queueWorker) run(s *session, args []string) error {
	w.s, w.name, w.command = s, args[0], args[1:]
	if w.concurrency < 1 || w.concurrency > maxConcurrency {
		return fmt.Errorf("--concurrency must be from 1 to %d", maxConcurrency)
	}
	if _, err := exec.LookPath(w.command[0]); err != nil {
		return fmt.Errorf("cannot start the command: %v", err)
	}
	t, err := s.topicAs("queue", w.name)
	if err != nil {
		return err
	}
	if w.queue, err = queues.LeadersOf(s.ctx, s.client, t.Name); err != nil {
		return err
	}
	if w.decode {
		registry, err := s.registry()
		if err != nil {
			return err
		}
		w.decoder = &jobDecoder{decoder: content.NewDecoder(context.WithoutCancel(s.ctx), registry)}
		defer w.decoder.decoder.Close()
	}
	waiting, err := s.newClient()
	if err != nil {
		return err
	}
	defer waiting.Close()
	var writing sync.Mutex
	s.out, s.errOut = lockUnlessFile(s.out, &writing), lockUnlessFile(s.errOut, &writing)
	w.busy = make(chan struct{}, w.concurrency)
	w.taking, w.drain = context.WithCancelCause(s.ctx)
	defer w.drain(nil)
	defer w.handleSignals()()

	// A closed pipe would kill the worker with its jobs locked. Unlike signal.Ignore, this does not affect the commands.
	// It stays in effect for the printing of the final error.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	// A suspended worker would lose its locks while its commands go on.
	suspensions := make(chan os.Signal, 1)
	platform.PreventSuspension(suspensions)
	defer signal.Stop(suspensions)

	finished := make(chan struct{})
	go func() {
		defer close(finished)
		var running sync.WaitGroup
		w.takeJobs(queues.NewWatcher(waiting), &running)
		running.Wait()
	}()
	w.explainSignals(suspensions, finished)
	err = w.awaitOutput(w.report)
	switch cause := context.Cause(w.taking); {
	case w.living.Err() != nil:
		return interrupted
	case !errors.Is(cause, context.Canceled) && s.ctx.Err() == nil:
		return cause
	}
	return err
}

// explainSignals tells the user what signals have done, and returns when finished is closed.
func (w *queueWorker) explainSignals(suspensions <-chan os.Signal, finished <-chan struct{}) {
	signalled := w.signalled
	for {
		select {
		case <-suspensions:
			w.notef("The worker cannot be suspended, because its jobs would lose their locks. Ctrl-C stops it.")
		case <-signalled:
			signalled = nil
			w.notef("Taking no further jobs. A second signal kills the commands that are running.")
		case <-finished:
			return
		}
	}
}

// handleSignals sets w.living and w.signalled, and returns a function that ends the handling. The handling writes nothing,
// because a write can block.
func (w *queueWorker) handleSignals() (stop func()) {
	living, kill := context.WithCancel(context.Background())
	w.living, w.signalled = living, make(chan struct{})
	OnStopSignals(living, func(os.Signal) {
		close(w.signalled)
		w.drain(nil)
	}, func(os.Signal) { kill() })
	return kill
}

// takeJobs starts a command for each job, until the worker must end.
func (w *queueWorker) takeJobs(watcher *queues.Watcher, running *sync.WaitGroup) {
	o := queues.ReceiveOptions{Watcher: watcher, Wait: jobWait}
	if w.idle > 0 {
		o.Wait, o.AllMustAnswer = time.Duration(w.idle), true // a partition that is offline may have jobs
	}
	var outage bool
	for taken := uint64(0); (w.count == 0 || taken < w.count) && w.awaitFreeSlot(); {
		wasIdle := len(w.busy) == 0
		o.Max = w.concurrency - len(w.busy)
		if w.count > 0 {
			o.Max = int(min(uint64(o.Max), w.count-taken))
		}
		jobs, err := queues.Receive(w.taking, w.queue, o)
		for _, job := range jobs {
			taken++
			w.busy <- struct{}{}
			running.Go(func() {
				defer func() { <-w.busy }()
				w.work(job)
			})
		}
		switch {
		case w.taking.Err() != nil:
		case queues.IsTemporary(err):
			if !outage {
				w.notef("Cannot get jobs, and will keep trying: %v.", admin.Concise(err))
			}
		case errors.Is(err, records.ErrUnreadable):
			w.notef("A job cannot be read, which counts as a failed attempt: %v.", admin.Concise(err))
		case err != nil:
			w.drain(err)
		case len(jobs) == 0 && wasIdle && w.idle > 0:
			return
		}
		outage = queues.IsTemporary(err)
	}
}

// awaitFreeSlot reports false if the worker must take no further jobs. Only takeJobs fills slots, so the slot stays free.
func (w *queueWorker) awaitFreeSlot() bool {
	select {
	case w.busy <- struct{}{}:
		<-w.busy
	case <-w.taking.Done():
	}
	return w.checkOutput() == nil && !wait.IsClosed(w.taking.Done())
}

func (w *queueWorker) report() error {
	counts := struct {
		Accepted int64 `json:"accepted"`
		Released int64 `json:"released"`
		Lost     int64 `json:"lost_locks"`
	}{w.accepted.Load(), w.released.Load(), w.lost.Load()}
	return w.s.show(counts, func() {
		w.s.notef("Accepted %s, released %d, and lost the lock of %d.", plural(counts.Accepted, "job"), counts.Released, counts.Lost)
	})
}
