package visible

import (
	"millrace/broker/api/readfilter"
	"millrace/broker/base/config"
	"millrace/broker/base/decompress"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/replication"
	"millrace/segment/batch"
)

// Filter implements data.Filter and share.Filter.
type Filter struct {
	Image   func() *meta.Image
	Slots   *decompress.Slots
	Schemas *Schemas // may be nil
}

// FetchRules lets a consumer skip the records that a queue has deleted.
func (f *Filter) FetchRules(named, stored *config.Topic) (rules readfilter.Rules, skipsDeleted bool) {
	if r := Of(stored).WithFilter(queueconfig.Of(named).ViewFilter); !r.HidesNothing() {
		rules = readRules{r, f.Schemas}
	}
	return rules, len(stored.ConsumedGroups) > 0
}

// DefaultRules hide marks and waiting records, which need no config to be recognized.
func (*Filter) DefaultRules() readfilter.Rules { return readRules{} }

// readRules implements readfilter.Rules.
type readRules struct {
	Rules
	schemas *Schemas
}

func (r readRules) NewJudge(p *replication.Partition, u fair.User) readfilter.Judge {
	return &judge{r.Rules, r.schemas.Decoder(p, u)}
}

type judge struct {
	rules   Rules
	decoder Decoder
}

func (j *judge) Record(b batch.Batch, rec *batch.Record, nowMs int64) (readfilter.Verdict, int) {
	return j.rules.Record(&j.decoder, b, rec, nowMs)
}

func (j *judge) Awaited() readfilter.Awaited {
	if j.decoder.awaited == nil {
		return nil
	}
	return j.decoder.awaited
}
