package data

import (
	"millrace/broker/api/readfilter"
	"millrace/broker/base/config"
)

// A Filter hides stored records from Fetch. The queue feature provides it, for delays, expiry and views. It is called on the
// event loops, and must not block.
type Filter interface {
	// FetchRules returns the rules that decide which records of a topic are visible, or nil if all are. It is called only
	// for a topic whose config has FiltersFetches.
	//
	// The parameter named is the topic in the request, and stored is the topic that holds the records. They differ only
	// for a view, which is a filtered, read-only topic on top of a source topic.
	//
	// If skipsDeleted is true, a fetch below the log start offset continues at the log start offset instead of failing.
	// Queues that delete consumed records need this.
	FetchRules(named, stored *config.Topic) (_ readfilter.Rules, skipsDeleted bool)
	// DefaultRules returns the rules for a partition that has no others, but whose batches cannot be sent as they are stored.
	DefaultRules() readfilter.Rules
}

// noFilter is the Filter of a Service that was given none. It hides nothing.
type noFilter struct{}

func (noFilter) FetchRules(_, _ *config.Topic) (readfilter.Rules, bool) { return nil, false }
func (noFilter) DefaultRules() readfilter.Rules                         { return readfilter.ShowAll{} }
