package replica

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"millrace/broker/meta"
	"millrace/replication/isr"
	"millrace/segment"
)

const (
	// openConcurrency is the number of partitions of one log dir that are opened at the same time.
	openConcurrency = 16
	// openRetryInterval is the time between attempts to open partitions that lacked disk space or file descriptors.
	openRetryInterval = time.Second
)

// queueOpens finds the log dir of each new replica and queues its opening there. It returns the dirs that were given
// work. The caller holds m.mu.
func (m *Manager) queueOpens(added []*localReplica, im *meta.Image) []*segment.Dir {
	byDir := map[*segment.Dir][]*localReplica{}
	for _, r := range added {
		var err error
		if r.location, err = m.placement.locate(im, im.TopicByID(r.topic.id), r.index); err != nil {
			m.logOpenFailure(r, err)
			r.transition(offline)
			continue
		}
		byDir[r.location.dir] = append(byDir[r.location.dir], r)
	}
	for d, replicas := range byDir {
		q := m.queues[d]
		q.submit(func() { m.openAll(q, replicas) })
	}
	return slices.Collect(maps.Keys(byDir))
}

// openAll opens replicas concurrently. It runs on q.
func (m *Manager) openAll(q *dirQueue, replicas []*localReplica) {
	work := make(chan int)
	errs := make([]error, len(replicas))
	var wg sync.WaitGroup
	for range min(openConcurrency, len(replicas)) {
		wg.Go(func() {
			for i := range work {
				errs[i] = m.open(replicas[i])
				q.progress()
			}
		})
	}
	for i := range replicas {
		work <- i
	}
	close(work)
	wg.Wait()
	var retry []*localReplica
	for i, err := range errs {
		if err == nil {
			continue
		}
		m.logOpenFailure(replicas[i], err)
		if segment.IsTransient(err) {
			retry = append(retry, replicas[i])
		}
	}
	m.scheduleRetry(q, retry)
}

func (m *Manager) logOpenFailure(r *localReplica, err error) {
	m.log.Error("failed to open partition", "topic", r.topic.name, "partition", r.index, "err", err)
}

// open opens a replica and moves it to the online or offline state. It does nothing if the topic has been deleted.
func (m *Manager) open(r *localReplica) error {
	m.mu.Lock()
	cfg, deleted := r.topic.logConfig, r.topic.deleted
	m.mu.Unlock()
	if deleted {
		return nil
	}
	err := m.openAndLead(r, cfg)

	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.notifyChanged()
	switch {
	case r.topic.deleted: // the deletion is already queued behind this task
		return nil
	case err != nil:
		if errors.Is(err, segment.ErrOldMessageFormat) {
			m.refusal = err
		}
		r.transition(offline)
		return err
	}
	if cfg != r.topic.logConfig {
		r.partition.Log().SetConfig(r.topic.logConfig)
	}
	r.transition(online)
	m.notifyLeadership(r.partition, true)
	return nil
}

// openAndLead opens the log and makes this broker its leader. After an error it resumes at the step that failed. In
// particular, an empty log must never be created in place of a future log that could not be promoted.
func (m *Manager) openAndLead(r *localReplica, cfg segment.LogConfig) error {
	t, dir := r.topic, r.location.dir
	if r.location.future != "" {
		if err := dir.Promote(r.location.future, t.name, r.index); err != nil {
			return err
		}
		r.location.future = ""
	}
	if r.partition == nil {
		p, err := m.node.Open(dir, t.name, t.id, r.index, cfg)
		if err != nil {
			return err
		}
		m.placement.add(dir, p)
		r.partition = p
	} else {
		r.partition.Log().SetConfig(cfg)
	}
	r.partition.Update(isr.PartitionState{LeaderEpoch: isr.LeaderEpoch(r.leaderEpoch)})
	return nil
}

// scheduleRetry arranges another attempt for replicas that lacked disk space or file descriptors. Until it succeeds,
// clients get KAFKA_STORAGE_ERROR, which they retry, so no operator has to intervene.
func (m *Manager) scheduleRetry(q *dirQueue, replicas []*localReplica) {
	if len(replicas) == 0 {
		return
	}
	time.AfterFunc(openRetryInterval, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		replicas = slices.DeleteFunc(replicas, func(r *localReplica) bool { return r.topic.deleted })
		if !m.closed {
			q.submit(func() { m.retryOpen(q, replicas) })
		}
	})
}

// retryOpen opens replicas one after the other. It runs on q.
func (m *Manager) retryOpen(q *dirQueue, replicas []*localReplica) {
	for i, r := range replicas {
		err := m.open(r)
		q.progress()
		switch {
		case err != nil && segment.IsTransient(err): // the rest would fail in the same way
			m.scheduleRetry(q, replicas[i:])
			return
		case err != nil:
			m.logOpenFailure(r, err)
		case r.online() != nil:
			m.log.Info("opened partition after retrying", "topic", r.topic.name, "partition", r.index)
		}
	}
}
