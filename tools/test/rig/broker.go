package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// startLimit is how long a restart may take before it counts as failed.
const startLimit = time.Minute

// Broker is the process under test. Call its methods from one goroutine; any goroutine may read Addr and HTTP.
type Broker struct {
	Addr string // HOST:PORT of the listener
	HTTP string // HOST:PORT of metrics and profiles; empty if disabled
	Log  string // file that receives the process's output

	command []string
	cmd     *exec.Cmd
	// ended is closed when the process has exited; result then holds the error from Wait.
	ended  chan struct{}
	result error
}

// NewBroker prepares a Millrace process with the given data dir and output file. sets are KEY=VALUE settings.
func NewBroker(binary, data, log, addr, http string, sets []string) *Broker {
	command := []string{binary, "serve", "--data-dir", data, "--listen", addr, "--http", http}
	for _, s := range sets {
		command = append(command, "--set", s)
	}
	return &Broker{Addr: addr, HTTP: http, Log: log, command: command}
}

// NewCommand prepares any Kafka-compatible broker from its command line, which is split at spaces.
func NewCommand(command, log, addr string) *Broker {
	return &Broker{Addr: addr, Log: log, command: strings.Fields(command)}
}

// Start starts the process without waiting for it to serve requests.
func (b *Broker) Start() error {
	out, err := os.OpenFile(b.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer out.Close()
	b.cmd = exec.Command(b.command[0], b.command[1:]...)
	b.cmd.Stdout, b.cmd.Stderr = out, out
	// The broker must not outlive a tester that is itself killed.
	b.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := b.cmd.Start(); err != nil {
		return fmt.Errorf("start broker: %w", err)
	}
	ended := make(chan struct{})
	b.ended = ended
	go func(cmd *exec.Cmd) {
		b.result = cmd.Wait()
		close(ended)
	}(b.cmd)
	return nil
}

// StartServing starts the process and returns the time until it answered ListOffsets for every partition of the topic.
// If topic is "", it waits for an ApiVersions response instead.
func (b *Broker) StartServing(ctx context.Context, topic string, partitions int) (time.Duration, error) {
	begin := time.Now()
	if err := b.Start(); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	served := make(chan error, 1)
	go func() { served <- awaitServing(ctx, b.Addr, topic, partitions) }()
	select {
	case err := <-served:
		return time.Since(begin), b.Explain(err)
	case <-b.ended:
		return 0, b.Explain(fmt.Errorf("broker exited during startup: %v", b.result))
	}
}

// StayAlive waits for d and fails if the broker exits in that time.
func (b *Broker) StayAlive(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	case <-b.ended:
		return b.Explain(fmt.Errorf("broker exited unexpectedly: %v", b.result))
	}
}

// Kill sends SIGKILL and waits for the process to exit.
func (b *Broker) Kill() error {
	if b.cmd == nil {
		return nil
	}
	if err := b.cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("kill broker: %w", err)
	}
	<-b.ended
	b.cmd = nil
	return nil
}

// Stop sends SIGTERM and waits for the process to exit. It returns an error unless the shutdown was clean.
func (b *Broker) Stop(ctx context.Context) error {
	if b.cmd == nil {
		return nil
	}
	if err := b.cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("stop broker: %w", err)
	}
	select {
	case <-b.ended:
		b.cmd = nil
		if b.result != nil {
			return b.Explain(fmt.Errorf("clean shutdown: %w", b.result))
		}
		return nil
	case <-ctx.Done():
		return errors.Join(b.Explain(fmt.Errorf("clean shutdown: %w", context.Cause(ctx))), b.Kill())
	}
}

// Ended returns a channel that is closed when the current process has exited.
func (b *Broker) Ended() <-chan struct{} { return b.ended }

// PID returns the process ID, or 0 if no process is running.
func (b *Broker) PID() int {
	if b.cmd == nil {
		return 0
	}
	return b.cmd.Process.Pid
}

// Explain adds the end of the broker's output to an error.
func (b *Broker) Explain(err error) error {
	if err == nil {
		return nil
	}
	out, _ := os.ReadFile(b.Log)
	const tail = 4000
	return fmt.Errorf("%w\nlast output of the broker (%s):\n%s", err, b.Log, out[max(len(out)-tail, 0):])
}
