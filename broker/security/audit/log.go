package audit

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/base/extension"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wait"
)

const (
	window = 10 * time.Second
	// writeInterval is the pause between two writes, so that a busy log needs few flushes.
	writeInterval = 100 * time.Millisecond
	retryInterval = time.Second
	// maxWriteBytes is the size at which a write takes no further event. It is well below a topic's largest batch.
	maxWriteBytes = 128 << 10
)

// Destination stores events.
type Destination interface {
	// Write stores JSON objects, and returns nil once all of them are durable.
	Write(ctx context.Context, events [][]byte) error
}

// Log is a node's audit log. A nil *Log discards all events.
type Log struct {
	node       int32
	configs    *config.Table // says which values are secret
	extensions extension.Table
	log        *slog.Logger
	fallback   ServerLog

	mu       sync.Mutex
	backlog  backlog
	running  map[fair.User]int64 // the bytes that Admit expects from requests in progress
	released wait.Event          // signaled when a user may have fallen below admitBelowBytes

	reported chan struct{} // wakes the writer
	closing  chan struct{}
	ctx      context.Context // ends when Close gives up
	cancel   context.CancelFunc
	writer   sync.WaitGroup

	written, writeErrors atomic.Int64
}

// Stats counts a log's events.
type Stats struct{ Written, Dropped, WriteErrors int64 }

// New returns a log that holds its events until Start is called. fallback gets the events that cannot be written when the
// log is closed.
func New(node int32, configs *config.Table, extensions extension.Table, logger *slog.Logger, fallback ServerLog) *Log {
	l := &Log{node: node, configs: configs, extensions: extensions, log: logger, fallback: fallback, backlog: newBacklog()}
	l.reported, l.closing = make(chan struct{}, 1), make(chan struct{})
	l.running = map[fair.User]int64{}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// Start begins to write the events to d. It must be called at most once.
func (l *Log) Start(d Destination) { l.writer.Go(func() { l.run(d) }) }

// Close writes the remaining events, to the node's ordinary log if ctx ends first. It must be called once.
func (l *Log) Close(ctx context.Context) {
	if l == nil {
		return
	}
	defer l.cancel()
	close(l.closing)
	done := make(chan struct{})
	go func() {
		l.writer.Wait()
		close(done)
	}()
	if wait.Receive(ctx.Done(), done) {
		return
	}
	l.log.Error("failed to write the last audit events; writing them to this log instead")
	l.cancel()
	wait.Sleep(done, retryInterval) // a write to a file may hang
}

// Stats returns the counts since the start.
func (l *Log) Stats() Stats {
	if l == nil {
		return Stats{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return Stats{l.written.Load(), l.backlog.dropped, l.writeErrors.Load()}
}

// AuthenticationFailed reports a failed login. user is the name that the client has claimed, if any. reason must not
// hold a secret.
func (l *Log) AuthenticationFailed(c server.Client, mechanism, user, reason string) {
	c.Principal = server.Principal{Mechanism: mechanism}
	if user != "" {
		c.Principal.Name = server.UserType + cut(user, maxNameBytes)
	}
	l.failAs(fair.User{Name: c.Host}, failure{eventType: LoginFailure, actor: actorOf(c), reason: cut(reason, maxNameBytes)})
}

// Denied reports an operation that the client is not authorized for.
func (l *Log) Denied(c server.Client, operation string, r Resource) {
	l.fail(c, failure{eventType: Denial, operation: operation, resource: r.bounded()})
}

// Changed reports the outcome of a request for administrative changes.
func (l *Log) Changed(c server.Client, request string, resources []Resource) {
	if l == nil {
		return
	}
	report := l.newReport(c, request)
	for _, r := range resources {
		report.add(r)
	}
	report.flush()
}

// Admit waits until few of a user's changes are unwritten, so that a flood is slowed down instead of dropped. It returns
// false if ctx ends first. Otherwise the caller runs a request of the given size, and then calls done.
func (l *Log) Admit(ctx context.Context, u fair.User, requestBytes int) (done func(), ok bool) {
	const eventBytesPerRequestByte = 8 // an estimate
	expected := int64(requestBytes) * eventBytesPerRequestByte
	l.mu.Lock()
	for l.backlog.changes.bytes.Held(u)+l.running[u] >= admitBelowBytes {
		released := l.released.Next()
		l.mu.Unlock()
		select {
		case <-released:
		case <-ctx.Done():
			return nil, false
		case <-l.closing:
			return nil, false
		}
		l.mu.Lock()
	}
	l.running[u] += expected
	l.mu.Unlock()
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.running[u] -= expected
		if l.running[u] == 0 {
			delete(l.running, u)
		}
		l.released.Signal()
	}, true
}

func (l *Log) fail(c server.Client, f failure) {
	f.actor = actorOf(c)
	l.failAs(c.User(), f)
}

func (l *Log) failAs(u fair.User, f failure) {
	if l == nil {
		return
	}
	f.user = u
	l.mu.Lock()
	l.backlog.addFailure(f, time.Now())
	l.mu.Unlock()
	wait.Wake(l.reported)
}

func (l *Log) run(d Destination) {
	windows := time.NewTicker(window)
	defer windows.Stop()
	for {
		select {
		case <-l.reported:
			l.flush(d, false)
		case <-windows.C:
			l.flush(d, true)
		case <-l.closing:
			l.flush(d, true)
			return
		}
		wait.Sleep(l.closing, writeInterval)
	}
}

// flush returns when the queued events are written, or Close has given up.
func (l *Log) flush(d Destination, endWindow bool) {
	l.mu.Lock()
	if endWindow {
		l.backlog.endWindow(time.Now())
	}
	changes, failures := l.backlog.take()
	l.mu.Unlock()

	var encoded [][]byte
	size := 0
	events := inOrder(changes, failures)
	for i, e := range events {
		e.Time, e.Node = e.Time.UTC(), l.node
		text, _ := json.Marshal(e) // an Event has no value that could fail
		encoded, size = append(encoded, text), size+len(text)
		if size >= maxWriteBytes || i == len(events)-1 {
			l.write(d, encoded)
			encoded, size = nil, 0
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.backlog.changes.release(changes)
	l.backlog.failures.release(failures)
	l.released.Signal()
}

func (l *Log) write(d Destination, events [][]byte) {
	for attempt := 0; l.ctx.Err() == nil; attempt++ {
		err := d.Write(l.ctx, events)
		if err == nil {
			if attempt > 0 {
				l.log.Info("the audit log can be written again")
			}
			l.written.Add(int64(len(events)))
			return
		}
		l.writeErrors.Add(1)
		if attempt == 0 {
			l.log.Warn("failed to write the audit log; retrying", "err", err)
		}
		wait.Sleep(l.ctx.Done(), retryInterval)
	}
	_ = l.fallback.Write(l.ctx, events) // never fails
}
