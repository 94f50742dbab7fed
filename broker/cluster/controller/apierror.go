package controller

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/net/wire"
)

// apiError is a protocol error code with an optional message for the client. A nil *apiError means success.
type apiError struct {
	code    int16
	message *string
}

// errorf returns an apiError with a formatted message.
func errorf(e *kerr.Error, format string, args ...any) *apiError {
	return &apiError{e.Code, new(fmt.Sprintf(format, args...))}
}

// codeOnlyError returns an apiError without a message.
func codeOnlyError(e *kerr.Error) *apiError { return &apiError{code: e.Code} }

// standardError returns an apiError with the standard message of its code.
func standardError(e *kerr.Error) *apiError { return errorf(e, "%s", e.Description) }

// result returns the error code and error message fields of a response.
func (r *apiError) result() (int16, *string) {
	if r == nil {
		return 0, nil
	}
	return r.code, r.message
}

// commitError converts the error of a commit. NOT_CONTROLLER promises that nothing was written, so that the request can
// be sent to another node. A rejected change is the client's fault.
func commitError(err error) *apiError {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, meta.ErrUncertain):
		return errorf(kerr.RequestTimedOut, "The controller could not confirm the change, which may still take effect.")
	case errors.Is(err, errClientGone):
		return errorf(kerr.RequestTimedOut, "The request was dropped before it began.")
	case errors.Is(err, meta.ErrNotController):
		return errorf(kerr.NotController, "This node is not the active controller.")
	case errors.Is(err, meta.ErrRejected):
		return errorf(kerr.InvalidRequest, "%v", err)
	}
	return errorf(kerr.KafkaStorageError, "The metadata log could not be written.")
}

// commit commits the changes that build returns, for a request that needs no election.
func (c *Controller) commit(what string, build func(im *meta.Image) []meta.Change) *apiError {
	return commitError(c.decide(what, func(d *draft) error {
		d.add(build(d.im)...)
		return nil
	}))
}

// asError returns nil for success.
func (r *apiError) asError() error {
	if r == nil {
		return nil
	}
	code := kerr.TypedErrorForCode(r.code)
	if r.message == nil {
		return &wire.Error{Code: code, Message: code.Description}
	}
	return &wire.Error{Code: code, Message: *r.message}
}
