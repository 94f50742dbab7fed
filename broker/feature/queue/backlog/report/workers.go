package report

import (
	"time"

	"millrace/broker/base/extension"
	"millrace/broker/base/extension/workers"
)

// AnswerWorkers serves workers.Call.
func (s *Service) AnswerWorkers(r *extension.Request, _ struct{}) (workers.List, error) {
	if err := s.admit(r); err != nil {
		return workers.List{}, err
	}
	return s.opts.Shares.Workers(r.Name, time.Now()), nil
}
