package data

import (
	"millrace/broker/api/readfilter"
	"millrace/broker/base/config"
)

// A Filter hides stored records from Fetch. Millrace's queue feature provides it, to hide the messages that are delayed or have
// expired, and to implement views. A view is a read-only topic that shows selected records of another topic, its source.
//
// The methods are called on the event loops, and must not block.
type Filter interface {
	// FetchRules returns the rules that decide which records of a topic are visible, or nil if all are. It is called only
	// for a topic whose config has FiltersFetches.
	//
	// requested is the topic that the request names, and source is the topic that stores the records. They differ only
	// for a view.
	//
	// If skipsDeleted is true, a fetch below the log start offset continues at the log start offset instead of failing.
	// Queues that delete consumed records need this.
	FetchRules(requested, source *config.Topic) (_ readfilter.Rules, skipsDeleted bool)
	// DefaultRules returns the rules to use when FetchRules has supplied none, but the batches cannot be sent as they are
	// stored. For example, the first batch may contain deleted records that the client would otherwise deliver.
	DefaultRules() readfilter.Rules
}

// noFilter is the Filter of a Service that was given none. It hides nothing.
type noFilter struct{}

func (noFilter) FetchRules(_, _ *config.Topic) (readfilter.Rules, bool) { return nil, false }
func (noFilter) DefaultRules() readfilter.Rules                         { return readfilter.ShowAll{} }
