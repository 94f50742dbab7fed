package share

import (
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"time"

	"millrace/broker/api/share/window"
	"millrace/broker/base/extension/workers"
	"millrace/net/fair"
	"millrace/net/server"
)

const (
	// maxWorkerMemory bounds the lists of workers. A worker for which its user's share has no room is served, but not listed.
	maxWorkerMemory = 8 << 20
	// workerOverheadBytes estimates the memory of a listed worker apart from its names.
	workerOverheadBytes = 512
)

// workerLists has the clients that have asked this broker for the jobs of a queue. Clients of all protocols are listed alike.
type workerLists struct {
	bytes fair.Ledger // see maxWorkerMemory; it logs nothing, because it refuses no request

	mu      sync.Mutex // no lock but that of bytes is taken while it is held
	byQueue map[string]map[window.Worker]*listedWorker
}

type listedWorker struct {
	workers.Identity
	seen   time.Time
	memory fair.Holding
}

// identityOf returns the worker that c is. The member ID is empty for a request without a session.
func identityOf(c server.Client, member string) workers.Identity {
	return workers.Identity{ID: member, User: c.Principal.Name, Client: c.ID, Host: c.Host}
}

func workerKey(id workers.Identity) window.Worker {
	return window.Worker(maphash.Comparable(ownerSeed, id))
}

// noteWorker lists the worker of x, if its group is a queue's. It returns the key for the locks that the worker acquires.
func (s *Service) noteWorker(x *session, now time.Time) window.Worker {
	queue := s.opts.Image().Topic(x.group)
	if queue == nil || !queue.IsQueue() {
		return 0
	}
	l, id, key := &s.workers, x.worker, workerKey(x.worker)
	l.mu.Lock()
	defer l.mu.Unlock()
	if w := l.byQueue[queue.Name][key]; w != nil {
		w.seen = now
		return key
	}
	w := &listedWorker{Identity: id, seen: now}
	size := workerOverheadBytes + len(id.ID) + len(id.User) + len(id.Client) + len(id.Host)
	if l.bytes.Grow(&w.memory, x.user, int64(size), 0) != nil {
		return key
	}
	if l.byQueue[queue.Name] == nil {
		l.byQueue[queue.Name] = map[window.Worker]*listedWorker{}
		s.expireWorkersLater(queue.Name)
	}
	l.byQueue[queue.Name][key] = w
	return key
}

// forgetWorker removes the worker of a session that has ended.
func (s *Service) forgetWorker(x *session) {
	s.workers.mu.Lock()
	defer s.workers.mu.Unlock()
	s.workers.remove(x.group, workerKey(x.worker))
}

// remove does nothing if the worker is not listed. workerLists.mu must be held.
func (l *workerLists) remove(queue string, key window.Worker) {
	if w := l.byQueue[queue][key]; w != nil {
		l.bytes.Release(&w.memory)
		delete(l.byQueue[queue], key)
	}
}

// expireWorkersLater frees the workers of a queue that have gone, at intervals. It ends when it has removed the empty list.
func (s *Service) expireWorkersLater(queue string) {
	time.AfterFunc(workers.Timeout, func() {
		s.Workers(queue, time.Now())
		s.workers.mu.Lock()
		defer s.workers.mu.Unlock()
		if len(s.workers.byQueue[queue]) > 0 {
			s.expireWorkersLater(queue)
		} else {
			delete(s.workers.byQueue, queue)
		}
	})
}

// Workers returns the workers of a queue that this broker knows, and forgets those that have gone.
func (s *Service) Workers(queue string, now time.Time) workers.List {
	held, l := s.countLocks(queue), &s.workers
	var found workers.List
	l.mu.Lock()
	for key, w := range l.byQueue[queue] {
		if idle := max(now.Sub(w.seen), 0); held[key] > 0 || idle < workers.Timeout {
			found.Workers = append(found.Workers, workers.Worker{Identity: w.Identity, Held: held[key], LastSeenMs: idle.Milliseconds()})
		} else {
			l.remove(queue, key)
		}
	}
	l.mu.Unlock()
	return workers.Merge(found)
}

// countLocks returns the number of a queue's jobs that each worker holds.
func (s *Service) countLocks(queue string) map[window.Worker]int64 {
	var partitions []*partition
	s.mu.Lock()
	if g := s.groups[queue]; g != nil {
		partitions = slices.Collect(maps.Values(g.partitions))
	}
	s.mu.Unlock()
	held := map[window.Worker]int64{}
	for _, p := range partitions {
		p.mu.Lock()
		if p.windows != nil && p.replica.Topic == queue { // the group may read other topics too
			p.windows.CountLocks(held)
		}
		p.mu.Unlock()
	}
	return held
}
