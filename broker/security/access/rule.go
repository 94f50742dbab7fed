package access

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/broker/security/auth"
	"millrace/net/server"
	"millrace/net/wire"
)

// Rule authorizes the requests of one API. The zero Rule fits no API.
type Rule struct {
	key    int16 // anyKey if the rule does not look at the request
	decide func(caller, kmsg.Request) decision
}

const anyKey = -1

var (
	// Public is the rule of an API that needs no rights.
	Public = Rule{anyKey, serveAll}
	// InHandler is the rule of an API whose handler makes all checks.
	InHandler = Rule{anyKey, serveAll}
)

func serveAll(caller, kmsg.Request) decision { return serve }

// Fits reports whether the rule was written for an API.
func (r Rule) Fits(key int16) bool { return r.decide != nil && (r.key == anyKey || r.key == key) }

// rule returns the rule for the requests that decide takes. decide may modify the request.
func rule[Req kmsg.Request](decide func(caller, Req) decision) Rule {
	var none Req
	return Rule{none.Key(), func(c caller, req kmsg.Request) decision { return decide(c, req.(Req)) }}
}

// Guard applies rules. A nil Guard, which a broker without an authorizer has, allows everything.
type Guard struct {
	authorizer  *auth.Authorizer
	image       func() *meta.Image
	configRules []ConfigRule
}

// NewGuard returns a Guard that resolves topic IDs and configs in the current image, or nil without an authorizer.
func NewGuard(a *auth.Authorizer, image func() *meta.Image, configRules ...ConfigRule) *Guard {
	if !a.Enabled() {
		return nil
	}
	return &Guard{a, image, configRules}
}

// Admit applies a rule to a request, from which it may remove items. If it returns nil, it has called reply with the
// refusal. Otherwise the caller passes the request to its handler, and the handler's response to the returned function.
func (g *Guard) Admit(r Rule, c server.Client, req kmsg.Request, reply func(kmsg.Response)) func(kmsg.Response) {
	if g == nil {
		return reply
	}
	d := r.decide(g.caller(c), req)
	switch {
	case d.refused:
		resp := req.ResponseKind()
		if d.edit != nil {
			d.edit(resp)
		}
		reply(resp)
		return nil
	case d.edit == nil:
		return reply
	}
	return func(resp kmsg.Response) {
		d.edit(resp)
		reply(resp)
	}
}

// decision is the result of a rule.
type decision struct {
	refused bool                // the handler is not called, and edit gets an empty response
	edit    func(kmsg.Response) // nil: the handler's response is sent as it is
}

// serve is the decision to change nothing.
var serve = decision{}

// amend returns the decision to call the handler and then edit its response.
func amend[Resp kmsg.Response](edit func(Resp)) decision {
	return decision{edit: func(resp kmsg.Response) { edit(resp.(Resp)) }}
}

// refuse returns the decision to answer with the response that fill makes.
func refuse[Resp kmsg.Response](fill func(Resp)) decision {
	d := amend(fill)
	d.refused = true
	return d
}

// refuseIf is refuse if err is not nil, and otherwise serve.
func refuseIf[Resp kmsg.Response](err *kerr.Error, fill func(resp Resp, code int16)) decision {
	if err == nil {
		return serve
	}
	return refuse(func(resp Resp) { fill(resp, err.Code) })
}

// setCode puts an error code at the top level of a response, if that has a field for one.
func setCode(resp kmsg.Response, code int16) { (&wire.Refuser{Code: code}).SetError(resp) }

// setError is setCode with the code's message.
func setError(resp kmsg.Response, code int16) {
	(&wire.Refuser{Code: code, Message: message(code)}).SetError(resp)
}

// addCode adds the entry of a denied item to the only list of a response. The code goes into the entry, or else into its partitions.
func addCode[T any](resp kmsg.Response, item T, code int16) {
	(&wire.Refuser{Code: code}).AddItems(resp, []T{item})
}

// addError is addCode with the code's message.
func addError[T any](resp kmsg.Response, item T, code int16) {
	(&wire.Refuser{Code: code, Message: message(code)}).AddItems(resp, []T{item})
}

// refusedIf returns d, without the call of the handler if err is not nil.
func (d decision) refusedIf(err *kerr.Error) decision {
	d.refused = d.refused || err != nil
	return d
}

// denial is an item that a rule has removed from a request.
type denial[T any] struct {
	item T
	code int16
}

// remove removes the items for which check returns an error, and returns them. A list that becomes empty does not become
// nil, which in many requests means all items.
func remove[T any](items *[]T, check func(T) *kerr.Error) (denied []denial[T]) {
	kept := (*items)[:0]
	for _, item := range *items {
		if err := check(item); err != nil {
			denied = append(denied, denial[T]{item, err.Code})
		} else {
			kept = append(kept, item)
		}
	}
	*items = kept
	return denied
}

// eachItem removes the items for which check returns an error, and has add put each of them in the response. If none
// is left, the handler is not called.
func eachItem[T any, Resp kmsg.Response](items *[]T, check func(T) *kerr.Error, add func(resp Resp, item T, code int16)) decision {
	denied := remove(items, check)
	if len(denied) == 0 {
		return serve
	}
	d := amend(func(resp Resp) {
		for _, x := range denied {
			add(resp, x.item, x.code)
		}
	})
	d.refused = len(*items) == 0
	return d
}

// after returns d with a further edit of the handler's response, which does not see the items that d adds.
func after[Resp kmsg.Response](d decision, edit func(Resp)) decision {
	then := d.edit
	d.edit = func(resp kmsg.Response) {
		edit(resp.(Resp))
		if then != nil {
			then(resp)
		}
	}
	return d
}

// convert returns f of each item.
func convert[T, R any](items []T, f func(T) R) []R {
	out := make([]R, len(items))
	for i, item := range items {
		out[i] = f(item)
	}
	return out
}

// message returns the text for an error code, as a nullable field.
func message(code int16) *string { return &kerr.TypedErrorForCode(code).Description }
