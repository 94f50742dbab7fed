package admin

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
)

// WithMessage combines the error and the message of a response. It returns nil if err is nil.
func WithMessage(err error, message string) error {
	if err == nil || message == "" {
		return err
	}
	return &wire.Error{Code: err, Message: strings.TrimSuffix(message, ".")}
}

// ResponseError is WithMessage for the fields of a kmsg response.
func ResponseError(code int16, message *string) error {
	return WithMessage(kerr.ErrorForCode(code), *cmp.Or(message, new("")))
}

// Checked takes the result of a request, and turns the ErrorCode of the whole response into an error. Package kmsg has no interface for it.
func Checked[R kmsg.Response](resp R, err error) (R, error) {
	if err != nil {
		return resp, err
	}
	fields := reflect.ValueOf(resp).Elem()
	var message *string
	if f := fields.FieldByName("ErrorMessage"); f.IsValid() {
		message = f.Interface().(*string)
	}
	return resp, ResponseError(int16(fields.FieldByName("ErrorCode").Int()), message)
}

// Concise removes what franz-go's messages say about the splitting of a request, and their final period. It also removes
// the claim that an election is under way, which is not true of a partition whose replicas are down.
func Concise(err error) error {
	text := err.Error()
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
		text = strings.Replace(text, shards.Error(), shards.Errs[0].Err.Error(), 1)
	}
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		concise := strings.TrimSuffix(code.Error(), ".")
		if code == kerr.LeaderNotAvailable {
			concise = code.Message + ": a partition has no leader"
		}
		text = strings.Replace(text, code.Error(), concise, 1)
	}
	return &wire.Error{Code: err, Message: text}
}

// ErrRefused is wrapped by the error for a change that this package does not send to the brokers.
var ErrRefused = errors.New("refused")

func refuse(format string, args ...any) error {
	return WithMessage(ErrRefused, fmt.Sprintf(format, args...))
}
