package controller

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
)

// apiError is a protocol error code with an optional message for the client. A nil *apiError means success.
type apiError struct {
	code    int16
	message *string
}

// errorf returns an apiError with a formatted message.
func errorf(e *kerr.Error, format string, args ...any) *apiError {
	message := fmt.Sprintf(format, args...)
	return &apiError{e.Code, &message}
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

// commit commits the changes that build returns. A rejected change is the client's fault and becomes INVALID_REQUEST. A
// failure to write the metadata log is logged and becomes the retriable KAFKA_STORAGE_ERROR.
func (c *Controller) commit(what string, build func(im *meta.Image) []meta.Change) *apiError {
	var before *meta.Image
	var changes []meta.Change
	err := c.store.Commit(func(im *meta.Image) ([]meta.Change, error) {
		before, changes = im, build(im)
		return changes, nil
	})
	switch {
	case err == nil:
		c.logChanges(before, changes)
		return nil
	case errors.Is(err, meta.ErrRejected):
		return errorf(kerr.InvalidRequest, "%v", err)
	}
	c.log.Error("failed to commit a metadata change", "change", what, "err", err)
	return errorf(kerr.KafkaStorageError, "The metadata log could not be written.")
}
