package matrix

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/wait"
	"millrace/tools/test/rig"
)

// worker is a client program that consumes until it is told to stop.
type worker struct {
	stopFile string
	read     atomic.Int64
	ended    chan struct{}
	err      error // set before ended is closed
}

// deliveries holds the delivery counts with which workers have read each record. It is safe for concurrent use.
type deliveries struct {
	mu     sync.Mutex
	counts map[position][]int
}

type position struct {
	partition int32
	offset    int64
}

// startWorker runs the op follow or share. The group and its topic have the same name.
func (m *matrix) startWorker(ctx context.Context, c client, op, protocol, name string, d *deliveries) *worker {
	w := &worker{stopFile: filepath.Join(m.dir, fmt.Sprint("stop-", m.startedWorkers.Add(1))), ended: make(chan struct{})}
	command := map[string]any{"op": op, "group": name, "topic": name, "protocol": protocol, "stop_file": w.stopFile}
	go func() {
		defer close(w.ended)
		w.err = m.runProgram(ctx, c, command, func(l line) {
			d.mu.Lock()
			defer d.mu.Unlock()
			p := position{l.Partition, l.Offset}
			d.counts[p] = append(d.counts[p], l.Count)
			w.read.Add(1)
		})
	}()
	return w
}

// stop makes the worker leave its group, and waits for its end.
func (w *worker) stop() error {
	if err := os.WriteFile(w.stopFile, nil, 0o644); err != nil {
		return err
	}
	<-w.ended
	return w.err
}

// awaitWith waits until check passes. It fails as soon as one of the workers has ended.
func awaitWith(workers []*worker, check func() error) (err error) {
	wait.ForTrue(rig.Patience, 50*time.Millisecond, func() bool {
		for _, w := range workers {
			if wait.IsClosed(w.ended) {
				err = errors.Join(errors.New("a member has ended"), w.err)
				return true
			}
		}
		err = check()
		return err == nil
	})
	return err
}

// awaitReading waits until each worker has read 40 more records.
func awaitReading(workers []*worker) error {
	for i, w := range workers {
		want := w.read.Load() + 40
		err := awaitWith(workers, func() error {
			if w.read.Load() < want {
				return fmt.Errorf("member %d reads nothing", i)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// startLoad writes to every partition of a group's topic at a steady rate. stop returns the partitions' end offset.
func (m *matrix) startLoad(ctx context.Context, topic string) (stop func() (int64, error)) {
	stopping, ended := make(chan struct{}), make(chan error, 1)
	var end int64
	go func() {
		defer close(ended)
		for wait.Sleep(stopping, 100*time.Millisecond) {
			if err := m.produceNumbers(ctx, topic, end, end+10); err != nil {
				ended <- err
				return
			}
			end += 10
		}
	}()
	return func() (int64, error) {
		close(stopping)
		err := <-ended
		return end, err
	}
}
