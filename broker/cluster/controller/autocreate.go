package controller

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
)

// AutoCreate starts to create topics that a client of the broker origin asked for and that do not exist. It does not block.
// The returned channel is closed when the attempt is over; the current image then shows which topics were created. Names beyond
// maxPendingAutoCreate are dropped, and the client will ask for them again. Any goroutine may call AutoCreate.
func (c *Controller) AutoCreate(origin int32, names []string) <-chan struct{} {
	return c.creations.Add(origin, names...)
}

// createMissing creates the named topics with the defaults of their origins. Topics that already exist are left alone.
func (c *Controller) createMissing(origins map[string]int32) {
	im := c.store.Image()
	var topics []*newTopic
	partitions := 0
	for _, name := range slices.Sorted(maps.Keys(origins)) {
		if im.Topic(name) != nil {
			continue // created by the previous batch
		}
		count := im.ForNewTopic(origins[name], "num.partitions")
		t := &newTopic{name: name, partitions: int32(count), replication: -1, origin: origins[name]}
		if meta.IsInternal(name) {
			t = internalTopic(name, origins[name], im)
		} else if owned := c.rules.owned(im, name); owned != nil {
			t.partitions, t.overrides = 1, owned.Overrides()
		}
		if partitions += int(t.partitions); partitions > maxPartitionsPerRequest && len(topics) > 0 {
			break // clients will ask for the remaining topics again
		}
		topics = append(topics, t)
	}
	c.createTopics(context.Background(), autoCreation, topics, false, nil)
	var example *newTopic
	n := 0
	for _, t := range topics {
		if t.err != nil && t.err.code != kerr.TopicAlreadyExists.Code && t.err.code != kerr.NotController.Code {
			example = t
			n++
		}
	}
	// Clients retry several times a second, so log at most once a minute.
	if n > 0 && time.Since(c.creationFailureLogged) >= time.Minute {
		c.creationFailureLogged = time.Now()
		c.log.Warn("failed to auto-create topics; further failures are not logged for a minute",
			"count", n, "example", example.name, "reason", *example.err.message)
	}
}
