package ui

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/http/gateway"
	"millrace/net/fair"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

// Problem is an error as a user sees it. It is a whole page when a handler returns it, or part of one through the
// problem component.
type Problem struct {
	Status      int
	Title, Text string
	Command     string // a command that helps, if there is one
}

func (p *Problem) Error() string { return p.Text }

func (p *Problem) write(w http.ResponseWriter, r *Request) error {
	return Page{Title: p.Title, Status: p.Status, View: kit.View("problem.html"), Data: p}.write(w, r)
}

// NotFound returns the error for a name that does not exist.
func NotFound(title, text string) error {
	return &Problem{Status: http.StatusNotFound, Title: title, Text: text}
}

// Invalid returns the error for a request that no page of the console would send.
func Invalid(text string) error {
	return &Problem{Status: http.StatusBadRequest, Title: "Invalid request", Text: text}
}

// Needs are the operations, as `millrace acl allow` takes them, that a route performs on each type of resource. An empty
// one means describe. The name of a resource is the path value or the form field topic, group or transactional-id.
type Needs struct{ Topic, Group, TransactionalID, Cluster string }

// Explain returns an error as a user sees it, or nil for nil.
func (r *Request) Explain(err error) *Problem {
	if p, ok := errors.AsType[*Problem](err); ok || err == nil {
		return p
	}
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
		err = shards.Errs[0].Err
	}
	if denial, ok := errors.AsType[*queues.Denial](err); ok {
		text := Sentence(err) + " An administrator can grant it with this command."
		return &Problem{http.StatusForbidden, "Permission denied", text, denial.Command(r.User())}
	}
	_, ofBroker := errors.AsType[*kerr.Error](err)
	text := Sentence(err)
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return r.denied("topic", r.needs.Topic)
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return r.denied("group", r.needs.Group)
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return r.denied("transactional-id", r.needs.TransactionalID)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return r.denied("cluster", r.needs.Cluster)
	case errors.Is(err, kerr.SecurityDisabled):
		return &Problem{Status: http.StatusConflict, Title: "No authorizer is configured", Text: "The cluster allows everything, and stores no ACLs."}
	case errors.Is(err, gateway.ErrBusy), errors.Is(err, fair.ErrNoMemory):
		return &Problem{Status: http.StatusServiceUnavailable, Title: "This node is busy", Text: text}
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return &Problem{http.StatusNotFound, "Not found", text, "millrace topic list"}
	case (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) || records.IsTemporary(err)) && len(r.Caller().Unready()) > 0:
		text = "This node is not ready. " + sentence(r.Caller().Unready()[0].Message)
		return &Problem{http.StatusServiceUnavailable, "No answer from the cluster", text, "millrace cluster status"}
	case errors.Is(err, context.DeadlineExceeded):
		text = "A broker did not answer in time."
		fallthrough
	case records.IsTemporary(err):
		if offline := r.Caller().Offline(r.Context()); len(offline) > 0 {
			return &Problem{http.StatusServiceUnavailable, "No answer from the cluster", text + " " + sentence(offline.String()), "millrace cluster status"}
		}
		return &Problem{http.StatusServiceUnavailable, "Broker unreachable", text + " If a broker has failed, others take over within seconds.", "millrace cluster status"}
	case errors.Is(err, admin.ErrRefused):
		return r.Explain(Invalid(text))
	case ofBroker:
		return &Problem{Status: http.StatusUnprocessableEntity, Title: "The cluster refused the request", Text: text}
	}
	return &Problem{Status: http.StatusInternalServerError, Title: "The request failed", Text: text}
}

func (r *Request) denied(kind, operations string) *Problem {
	user, operations := r.User(), cmp.Or(operations, "describe")
	resource, name := "the "+kind, cmp.Or(r.PathValue(strings.ReplaceAll(kind, "-", "_")), r.FormValue(kind))
	if name != "" && kind != "cluster" {
		resource = kind + " " + name
	}
	return &Problem{
		Status:  http.StatusForbidden,
		Title:   "Permission denied",
		Text:    fmt.Sprintf("%s needs the right “%s” on %s. An administrator can grant it with this command.", user, operations, resource),
		Command: display.AllowCommand(user, operations, display.ResourceFlag(kind, cmp.Or(name, strings.ToUpper(kind)))),
	}
}

// Sentence returns the text of an error with a capital letter and a period.
func Sentence(err error) string { return sentence(admin.Concise(err).Error()) }

func sentence(text string) string {
	text = strings.TrimSuffix(text, ".") + "."
	if 'a' <= text[0] && text[0] <= 'z' {
		return strings.ToUpper(text[:1]) + text[1:]
	}
	return text
}
