package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"millrace/tools/client/queues"
)

// addFilterFlags adds the flags of a verb that can set the filter of a share group.
func addFilterFlags(cmd *cobra.Command) {
	cmd.Flags().Bool("force", false, "set a filter although its names do not fit the topic's schemas")
	addConfirmFlags(cmd)
}

// approveFilter refuses a filter with mistakes, and asks before one excludes waiting jobs.
func (s *session) approveFilter(r queues.FilterReview) error {
	if len(r.Mistakes) > 0 && !s.force {
		return fmt.Errorf("the filter was not set. %s To set it anyway, add --force", r.Objection())
	}
	if note := r.Note(); note != "" {
		s.notef("%s", note)
	}
	switch loss := r.Loss(); {
	case loss != "" && !s.dryRun && !s.yes:
		return s.confirm(loss)
	case loss != "":
		s.notef("Warning: The filter %s %s.", map[bool]string{true: "would", false: "will"}[s.dryRun], loss)
	case r.Sampled > 0:
		s.notef("The filter excludes none of %s.", plural(r.Sampled, "waiting job"))
	}
	return nil
}
