package cli

import (
	"millrace/tools/client/admin"
	"millrace/tools/client/definitions"
)

// approveLosses says what changes of configs can cost, and asks if they put stored data at risk now.
func (s *session) approveLosses(alterations ...admin.Alteration) error {
	losses, err := definitions.Losses(s.ctx, s.client, s.manage, alterations...)
	if err != nil || len(losses) == 0 {
		return err
	}
	for _, l := range losses {
		s.notef("LOSS: %s", l.Text)
	}
	if s.dryRun || !definitions.AtRisk(losses) {
		return nil
	}
	return s.confirm("make a change that can lose data")
}
