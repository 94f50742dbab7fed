package records

import (
	"context"
	"errors"
	"math"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/net/wait"
)

const retryInterval = 50 * time.Millisecond

// IsTemporary reports whether a request may succeed if it is repeated, as it may after an election.
func IsTemporary(err error) bool {
	_, ofNetwork := errors.AsType[*net.OpError](err)
	return ofNetwork || kerr.IsRetriable(err) || kgo.IsRetryableBrokerErr(err) || isUnknownBroker(err)
}

// isUnknownBroker reports whether a request was for a broker that has since left the metadata, as a fenced one does.
// franz-go does not export that error.
func isUnknownBroker(err error) bool {
	return err != nil && strings.HasSuffix(err.Error(), "unknown broker")
}

// Retry repeats a request while its error is temporary, until ctx ends.
func Retry(ctx context.Context, request func() error) error {
	return RetryWhile(ctx, math.MaxInt64, IsTemporary, request)
}

// RetryWhile repeats a request while again accepts its error, for at most limit, which does not interrupt a request. Then, and
// at the deadline of ctx, it returns the last such error, which says more than the context's.
func RetryWhile(ctx context.Context, limit time.Duration, again func(error) bool, request func() error) error {
	var last error
	for began := time.Now(); ; {
		err := request()
		if last != nil && errors.Is(err, context.DeadlineExceeded) {
			return last
		}
		if !again(err) || time.Since(began) >= limit {
			return err
		}
		last = err
		switch Pause(ctx) {
		case context.Canceled:
			return context.Canceled
		case context.DeadlineExceeded:
			return last
		}
	}
}

// Pause waits before a request is repeated, and returns the error of ctx.
func Pause(ctx context.Context) error {
	wait.Sleep(ctx.Done(), retryInterval)
	return ctx.Err()
}
