package cli

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/net/wait"
	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/millrace/platform"
)

const (
	// stopGrace is the time between SIGTERM and SIGKILL for a command whose lock is lost.
	stopGrace = 2 * time.Second
	// maxJobEnvironment bounds the bytes that a job adds to the environment. With too many, the command would not start.
	maxJobEnvironment = 64 << 10
	jobPrefix         = "MILLRACE_JOB_"
)

// work runs the command for one job, and acknowledges the job.
func (w *queueWorker) work(job queues.Job) {
	ctx := context.WithoutCancel(w.s.ctx)
	name := fmt.Sprintf("Job %s (attempt %d)", placeOf(job.Record), job.Attempt)
	if w.checkOutput() != nil || w.taking.Err() != nil {
		queues.Undo(ctx, w.queue, job.Receipt) // after a failure the lock expires
		return
	}
	locked, endLock := context.WithCancelCause(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() { w.keepLock(locked, endLock, job) })
	defer renewing.Wait()
	input, err := w.input(locked, job)
	if err != nil {
		endLock(nil)
		w.returnUndecoded(ctx, job, name, err)
		return
	}
	stderr := &errorOutput{to: w.s.errOut}
	state, err := w.execute(locked, job, input, stderr)
	lost := context.Cause(locked)
	endLock(nil)
	switch {
	case err != nil:
		w.drain(fmt.Errorf("cannot start the command: %v", err))
		queues.Undo(ctx, w.queue, job.Receipt)
	case lost != nil:
		w.lost.Add(1)
		w.notef("%s lost its lock, so its command was stopped: %v.", name, admin.Concise(lost))
	case state.Success():
		if err := queues.Accept(ctx, w.queue, job.Receipt)[0].Err; err != nil {
			w.lost.Add(1)
			w.notef("%s succeeded, but may run again because its acceptance is not confirmed: %v.", name, admin.Concise(err))
			return
		}
		w.accepted.Add(1)
	case w.checkOutput() != nil: // the command has probably failed because of that
		if err := queues.Undo(ctx, w.queue, job.Receipt)[0].Err; err != nil {
			w.lost.Add(1)
			w.notef("%s failed with %v, and its return is not confirmed: %v.", name, state, admin.Concise(err))
			return
		}
		w.notef("%s failed with %v. The attempt does not count, because the worker's output is closed.", name, state)
	default:
		w.release(ctx, job, stderr.reason(state), fmt.Sprintf("%s failed with %v", name, state))
	}
}

// release ends a failed attempt, and writes a note that begins with failure.
func (w *queueWorker) release(ctx context.Context, job queues.Job, reason queues.Reason, failure string) {
	if err := queues.Release(ctx, w.queue, reason, job.Receipt)[0].Err; err != nil {
		w.lost.Add(1)
		w.notef("%s, and its release is not confirmed: %v.", failure, admin.Concise(err))
		return
	}
	w.released.Add(1)
	w.notef("%s, and %s.", failure, w.afterRelease(job))
}

// afterRelease says what becomes of a released job, as far as the worker can read the queue's settings.
func (w *queueWorker) afterRelease(job queues.Job) string {
	const released = "was released"
	if w.configsDenied.Load() {
		return released
	}
	s, cancel := w.s.briefly()
	defer cancel()
	attempts, letterTopic, err := queues.AttemptLimit(s.ctx, s.client, w.name)
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		w.configsDenied.Store(true)
	}
	switch {
	case err != nil || job.Attempt < attempts:
		return released
	case letterTopic == "":
		return "is given up, because that was its last attempt"
	}
	return "becomes a dead letter, because that was its last attempt"
}

// keepLock extends the lock of a job after each third of its time, until ctx ends. It calls lose if the lock has ended.
func (w *queueWorker) keepLock(ctx context.Context, lose context.CancelCauseFunc, job queues.Job) {
	const minPause = 50 * time.Millisecond
	until := job.LockedUntil
	expiry := time.AfterFunc(time.Until(until), func() { lose(errors.New("it could not be extended in time")) })
	defer expiry.Stop()
	for wait.Sleep(ctx.Done(), max(time.Until(until)/3, minPause)) {
		switch o := queues.Extend(context.WithoutCancel(ctx), w.queue, 0, job.Receipt)[0]; {
		case o.Err == nil:
			until = o.LockedUntil
			expiry.Reset(time.Until(until))
		case errors.Is(o.Err, queues.ErrLockEnded), errors.Is(o.Err, queues.ErrForeignReceipt):
			lose(o.Err)
		case !queues.IsTemporary(o.Err) && ctx.Err() == nil: // the command may still finish in time
			w.notef("Cannot extend the lock of job %s: %v.", placeOf(job.Record), admin.Concise(o.Err))
			<-ctx.Done()
		}
	}
}

// execute runs the command until it exits or is stopped. It returns an error only if the command has not started.
func (w *queueWorker) execute(locked context.Context, job queues.Job, input []byte, stderr *errorOutput) (*os.ProcessState, error) {
	pipe, err := stderr.open()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(w.command[0], w.command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.Env = bytes.NewReader(input), w.s.out, pipe, jobEnvironment(os.Environ(), job)
	cmd.WaitDelay = time.Second // a process that the command has left behind may hold its pipes
	group, err := platform.StartGroup(cmd)
	pipe.Close() // the command has its own copy
	if err != nil {
		return nil, err
	}
	defer group.Close()
	running, exited := context.WithCancel(w.living)
	defer exited()
	defer context.AfterFunc(w.living, group.Kill)()
	defer context.AfterFunc(locked, func() {
		group.Terminate()
		if wait.Sleep(running.Done(), stopGrace) {
			group.Kill()
		}
	})()
	err = cmd.Wait()
	if cmd.ProcessState == nil {
		return nil, err
	}
	group.Kill()                       // the processes that are left would keep the pipe open
	_ = w.awaitOutput(stderr.awaitEnd) // it has no errors
	return cmd.ProcessState, nil
}

// jobEnvironment returns the environment of a job's command. A producer chooses the key and the headers, so it can set
// only variables that begin with jobPrefix, and cannot keep the command from starting.
func jobEnvironment(inherited []string, job queues.Job) []string {
	env := slices.DeleteFunc(inherited, func(v string) bool { return strings.HasPrefix(v, jobPrefix) })
	room, incomplete := maxJobEnvironment, false
	set := func(name string, value any) {
		text := fmt.Sprint(value)
		if strings.ContainsRune(text, 0) {
			name, text = name+"_BASE64", base64.StdEncoding.EncodeToString([]byte(text))
		}
		variable := jobPrefix + name + "=" + text
		if len(variable) >= room {
			incomplete = true
			return
		}
		env, room = append(env, variable), room-len(variable)-1
	}
	set("QUEUE", job.Topic)
	set("PARTITION", job.Partition)
	set("OFFSET", job.Offset)
	set("TIMESTAMP", job.Timestamp.UnixMilli())
	set("ATTEMPT", job.Attempt)
	if job.Key != nil {
		set("KEY", string(job.Key))
	}
	for _, h := range job.Headers {
		set("HEADER_"+strings.Map(variableRune, h.Key), string(h.Value))
	}
	if incomplete {
		env = append(env, jobPrefix+"INCOMPLETE=1")
	}
	return env
}

func variableRune(r rune) rune {
	switch {
	case 'a' <= r && r <= 'z':
		return r - 'a' + 'A'
	case 'A' <= r && r <= 'Z', '0' <= r && r <= '9':
		return r
	}
	return '_'
}
