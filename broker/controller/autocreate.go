package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
)

// creationBatch is a set of topics that the auto-creation worker creates in one commit.
type creationBatch struct {
	names map[string]struct{}
	done  chan struct{} // closed when the commit has succeeded or failed
}

func newCreationBatch() creationBatch {
	return creationBatch{names: map[string]struct{}{}, done: make(chan struct{})}
}

// AutoCreate starts to create topics that a client asked for and that do not exist. It does not block. The returned
// channel is closed when the attempt is over; the current image then shows which topics were created. Names beyond
// maxPendingAutoCreate are dropped, and the client will ask for them again. Any goroutine may call AutoCreate.
func (c *Controller) AutoCreate(names []string) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return c.pending.done // closed by Close
	}
	for _, name := range names {
		if len(c.pending.names) >= maxPendingAutoCreate {
			break
		}
		c.pending.names[name] = struct{}{}
	}
	if !c.working && len(c.pending.names) > 0 {
		c.working = true
		go c.autoCreate()
	}
	return c.pending.done
}

// autoCreate is the worker goroutine. It creates one batch after another until no names are pending.
func (c *Controller) autoCreate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.pending.names) > 0 {
		batch := c.pending
		c.pending = newCreationBatch()
		c.mu.Unlock()
		c.createMissing(slices.Sorted(maps.Keys(batch.names)))
		close(batch.done)
		c.mu.Lock()
	}
	c.working = false
	c.idle.Broadcast()
}

// createMissing creates the named topics with the broker's defaults. Topics that already exist are left alone.
func (c *Controller) createMissing(names []string) {
	im := c.store.Image()
	var topics []*newTopic
	partitions := 0
	for _, name := range names {
		if im.Topic(name) != nil {
			continue // created by the previous batch
		}
		t := &newTopic{name: name, partitions: im.Config.NumPartitions, replication: -1}
		if meta.IsInternal(name) {
			t = internalTopic(name, im)
		}
		if partitions += int(t.partitions); partitions > maxPartitionsPerRequest && len(topics) > 0 {
			break // clients will ask for the remaining topics again
		}
		topics = append(topics, t)
	}
	c.createTopics(topics, false)
	var example *newTopic
	n := 0
	for _, t := range topics {
		if t.err != nil && t.err.code != kerr.TopicAlreadyExists.Code {
			example = t
			n++
		}
	}
	// Clients retry several times a second, so log at most once a minute.
	if n > 0 && time.Since(c.failureLogged) >= time.Minute {
		c.failureLogged = time.Now()
		c.log.Warn("failed to auto-create topics; further failures are not logged for a minute",
			"count", n, "example", example.name, "reason", *example.err.message)
	}
}
