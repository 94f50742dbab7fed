package meta

import (
	"sync"

	"millrace/broker/base/config"
)

// index builds the image that follows base. The caller must set Version, and must not use the draft afterwards. The cost
// is proportional to the partitions of the changed topics.
func (d *draft) index() (*Image, error) {
	next := *d.base
	next.NextProducerID, next.removed, next.opaque = d.nextProducer, d.removed, d.opaque
	if d.features != nil {
		next.Features = d.features
	}
	if d.registrations != nil {
		next.registrations = d.registrations
		next.Brokers = nodes(d.registrations)
	}
	d.indexConfigs(&next)
	d.security.index(&next.security)
	next.groupConfigs = new(sync.Map)
	if err := d.resolve(&next, next.static); err != nil {
		return nil, err
	}
	d.indexTopics(&next)
	return &next, nil
}

func (d *draft) indexConfigs(next *Image) {
	if len(d.configs) == 0 {
		return
	}
	edit := editOf(&next.configs)
	for r, overrides := range d.configs {
		if len(overrides) == 0 {
			edit.remove(r.hash(), r)
		} else {
			edit.put(r.hash(), r, overrides)
		}
	}
	next.configs = edit.next
}

// resolve computes the broker's configuration, and that of each topic whose overrides have changed. If the broker's
// configuration has changed, it resolves all topics, because they inherit from it.
func (d *draft) resolve(next *Image, static *config.Broker) error {
	if static == nil {
		return nil
	}
	if d.brokerConfig || next.Config == nil {
		b, err := d.resolveBroker(next, static)
		if err != nil {
			return err
		}
		next.Config, next.defaults = b, nil
		for _, t := range d.base.Topics() {
			if dt := d.byName(t.Name); dt != nil && !dt.resolve {
				dt.resolve, dt.inherits = true, true
			}
		}
	}
	if next.defaults == nil && len(d.topics) > 0 {
		defaults, err := next.Config.ResolveTopic(nil)
		if err != nil {
			return err
		}
		next.resolveMinISR(defaults, nil)
		next.resolveUncleanElection(defaults, nil)
		next.defaults = defaults
	}
	for _, dt := range d.topics {
		switch {
		case dt.topic == nil || !dt.resolve:
		case len(dt.topic.Overrides) == 0 && !dt.topic.Internal:
			dt.topic.Config = next.defaults
		default:
			c, err := d.resolveTopic(next.Config, dt)
			if err != nil {
				return err
			}
			next.resolveMinISR(c, dt.topic.Overrides)
			next.resolveUncleanElection(c, dt.topic.Overrides)
			dt.topic.Config = c
		}
	}
	return nil
}

func (d *draft) resolveBroker(next *Image, static *config.Broker) (*config.Broker, error) {
	now := next.DynamicConfigs()
	if len(now.PerBroker) == 0 && len(now.ClusterDefault) == 0 {
		return static, nil
	}
	if d.lenient == nil {
		return static.WithAltered(now, d.base.DynamicConfigs())
	}
	b, err := static.WithDynamic(now.PerBroker, now.ClusterDefault)
	if err == nil {
		return b, nil
	}
	d.lenient(err)
	// Drop only the invalid configs, as for topics. The valid ones may set the retention, which must not be lost.
	usable := static.Usable(now)
	return static.WithDynamic(usable.PerBroker, usable.ClusterDefault)
}

func (d *draft) indexTopics(next *Image) {
	if len(d.names) == 0 {
		return
	}
	byName, byID, byUnified := editOf(&next.byName), editOf(&next.byID), editOf(&next.byUnified)
	for name, dt := range d.names {
		old := d.base.Topic(name)
		if old != nil {
			next.PartitionCount -= len(old.Partitions)
			if old.IsView() {
				next.viewCount--
			}
			if dt == nil || dt.topic.ID != old.ID {
				byID.remove(hashID(old.ID), old.ID)
			}
		}
		if dt == nil {
			byName.remove(hashString(name), name)
		} else {
			next.PartitionCount += len(dt.topic.Partitions)
			if dt.topic.IsView() {
				next.viewCount++
			}
			byName.put(hashString(name), name, dt.topic)
			byID.put(hashID(dt.topic.ID), dt.topic.ID, dt.topic)
		}
		if (old == nil) != (dt == nil) && hasCollisionChars(name) {
			editUnified(byUnified, name, dt != nil)
		}
	}
	next.byName, next.byID, next.byUnified = byName.next, byID.next, byUnified.next
	next.sorted, next.HostedCount = d.sortedAfter(), d.hosted
}

func editUnified(e *shardEdit[string, []string], name string, present bool) {
	unified := unifyCollisionChars(name)
	if present {
		addToList(e, hashString(unified), unified, name)
	} else {
		removeFromList(e, hashString(unified), unified, name)
	}
}
