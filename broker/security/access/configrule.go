package access

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// ConfigRule asks for further rights for the configs of a feature. The Guard calls it once for each request that creates topics or
// alters configs, on any goroutine. Neither it nor its result may block.
type ConfigRule func(Caller) ConfigCheck

// ConfigCheck is called for each topic or group of the request that the client may create or alter. current is nil unless r is an
// existing topic. The client gets the error's Description, which must be the same for all errors with that code.
type ConfigCheck func(r meta.Resource, current *meta.Topic, changes []Setting) *kerr.Error

// Caller is the client of one request, as a ConfigRule sees it.
type Caller struct{ caller }

// Need returns the error for a client that may not do the operation, and reports the denial.
func (c Caller) Need(op kmsg.ACLOperation, of kmsg.ACLResourceType, name string) *kerr.Error {
	return c.need(op, resource{of, name})
}

// May reports no denial.
func (c Caller) May(op kmsg.ACLOperation, of kmsg.ACLResourceType, name string) bool {
	return c.may(op, resource{of, name})
}

// Image returns the current metadata.
func (c Caller) Image() *meta.Image { return c.image() }

// configChecks applies all ConfigRules to one request.
type configChecks struct {
	all      []ConfigCheck
	messages map[int16]*string // of the errors so far, by code
}

func (c caller) configChecks() configChecks {
	return configChecks{convert(c.configRules, func(r ConfigRule) ConfigCheck { return r(Caller{c}) }), map[int16]*string{}}
}

func (x configChecks) need(r meta.Resource, current *meta.Topic, changes []Setting) *kerr.Error {
	for _, check := range x.all {
		if err := check(r, current, changes); err != nil {
			x.messages[err.Code] = &err.Description
			return err
		}
	}
	return nil
}

func (x configChecks) message(code int16) *string { return cmp.Or(x.messages[code], message(code)) }
