package delay

import (
	"millrace/broker/api/data"
	"millrace/broker/feature/queue/header"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/segment/batch"
)

// CheckAppend is a data.AppendCheck. It checks all queue headers, and marks a batch that has delayed records. It refuses such a
// batch if the indexes of the topic have their share of the memory.
func (s *Service) CheckAppend(a data.Append) data.Rules {
	cfg := queueconfig.Of(a.Config)
	if !cfg.Features.Has(header.CheckedFeatures) {
		return data.Rules{}
	}
	_, aheadMs := s.opts.Doubt()
	headers := header.NewChecker(cfg, s.opts.NowMs()+aheadMs)
	rules := data.Rules{Headers: headers.Check, Slow: true} // because of cron expressions and their time zones
	if !cfg.Features.Has(queueconfig.FeatureDelay) {
		return rules
	}
	rules.Accept = func(b batch.Batch, nowMs int64) error {
		if !headers.Delayed() {
			return nil
		}
		b.SetHidden(nowMs)
		return s.Admit(a.Topic)
	}
	return rules
}
