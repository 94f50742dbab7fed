package data

import (
	"millrace/broker/api/readfilter"
	"millrace/broker/base/config"
)

// A Filter hides stored records from Fetch. The queue feature provides it, for delays, expiry and views. It is called on the
// event loops, and must not block.
type Filter interface {
	// FetchRules is called for a topic whose config has FiltersFetches. It returns nil if no record is hidden. named is the topic
	// in the request. stored is its source if named is a view, and otherwise the same topic. skipsDeleted means that a fetch below
	// the log start offset continues at that offset, as in a queue that deletes consumed records.
	FetchRules(named, stored *config.Topic) (_ readfilter.Rules, skipsDeleted bool)
	// DefaultRules returns the rules for a partition that has no others, but whose batches cannot be sent as they are stored.
	DefaultRules() readfilter.Rules
}

type noFilter struct{}

func (noFilter) FetchRules(_, _ *config.Topic) (readfilter.Rules, bool) { return nil, false }
func (noFilter) DefaultRules() readfilter.Rules                         { return readfilter.ShowAll{} }
