package configs

import (
	"errors"

	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

// ErrFilterObjected means that ApproveFilter has put its objection into the form.
var ErrFilterObjected = errors.New("the filter needs a confirmation")

// ApproveFilter shows the objections to a filter below its field, and sets the form's value "objected" to the filter. The page then
// has a checkbox "insist" with that value, so a confirmation does not hold for a filter that was edited afterwards.
func ApproveFilter(form *ui.Form, field string) queues.FilterApproval {
	return func(r queues.FilterReview) error {
		objection := r.Objection()
		if objection == "" {
			return nil
		}
		form.Values.Set("objected", r.Filter) // also after a confirmation, because the form may come back for another reason
		if form.Get("insist") == r.Filter {
			return nil
		}
		form.Fail(field, objection)
		return ErrFilterObjected
	}
}
