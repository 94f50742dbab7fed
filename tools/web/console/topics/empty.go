package topics

import (
	"errors"
	"net/http"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

// contents says what emptying a topic deletes. A figure may be unknown.
type contents struct{ Records, Bytes, Waiting int64 }

func readContents(r *ui.Request, t topic) (c contents) {
	c.Records, c.Bytes = readFigures(r, &t).total(t)
	if t.Tiered { // the sizes are those of the local segments
		c.Bytes = unknown
	}
	if t.MayHaveWaiting() {
		c.Waiting = countWaiting(r, t)
	}
	return c
}

func countWaiting(r *ui.Request, t topic) int64 {
	client, err := r.Caller().NewClient()
	if err != nil {
		return unknown
	}
	return int64(queues.CountWaiting(r.Briefly(), client, t.Name))
}

// EmptyRefusal returns why the brokers would not empty the topic, or nil.
func (t topic) EmptyRefusal() *ui.Problem {
	p := &ui.Problem{Status: http.StatusConflict, Title: "The topic cannot be emptied"}
	switch {
	case t.Internal:
		p.Text = "It is internal, and the brokers need its records."
	case t.ViewOf != "":
		p.Text = "A view has no records of its own. Empty topic " + t.ViewOf + " instead."
	case t.Mirror != "":
		p.Text = "Mirror " + t.Mirror + " writes this copy. Empty the topic on the source, and the copy follows."
	case t.ReadOnly:
		p.Text = "It is read-only. Unset its config read.only or read.only.by first."
	case t.OnlyCompacted():
		p.Text = "It is only compacted, so it keeps the last record of each key. This command allows deletion, and also applies the topic's retention."
		p.Command = "millrace topic alter " + t.Name + " --set cleanup.policy=compact,delete"
	default:
		return nil
	}
	return p
}

// emptyTopic purges the topic, because DeleteRecords would stop at the first waiting message.
func emptyTopic(r *ui.Request, t topic) (ui.Response, error) {
	form := r.Submitted()
	if refusal := t.EmptyRefusal(); refusal != nil {
		return nil, refusal
	}
	if form.Get("confirm_empty") != t.Name {
		form.Fail("confirm_empty", "This is not the name of the topic.")
		return managePage(r, t, form), nil
	}
	_, err := queues.Purge(r.Context(), r.Client(), t.Name)
	if _, denied := errors.AsType[*queues.Denial](err); denied {
		err = kerr.TopicAuthorizationFailed
	}
	if form.Refusal = r.Explain(err); form.Refusal != nil {
		return managePage(r, t, form), nil
	}
	return ui.Redirect{URL: t.URL(), Flash: "Emptied topic " + t.Name + "."}, nil
}
