package admin

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension"
	"millrace/tools/client/records"
)

// Query sends a request of package extension that any broker answers, and retries until ctx ends. It asks the first seed, which
// has seen the changes of Command, and the others only if that fails.
func Query[Q, A any](ctx context.Context, client *kgo.Client, call extension.Call[Q, A], name string, query Q) (answer A, err error) {
	seeds, attempts := client.SeedBrokers(), 0
	err = records.Retry(ctx, func() (err error) {
		answer, err = call.Ask(ctx, seeds[attempts%len(seeds)], name, query)
		attempts++
		return err
	})
	return answer, err
}

// CommandClient returns a client for Command. An ordinary one does not wait long enough for the answer. The caller closes it.
func CommandClient(options []kgo.Opt, timeout time.Duration) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.RequestTimeoutOverhead(timeout)}, options...)...)
}

// Command sends a request of package extension to the first seed, once. If unknown is true, the broker may still carry it out
// although there is an error.
func Command[Q, A any](ctx context.Context, client *kgo.Client, call extension.Call[Q, A], name string, q Q) (_ A, unknown bool, _ error) {
	resp, err := call.Request(name, q).RequestWith(ctx, client.SeedBrokers()[0])
	answer, err := call.Read(resp, err)
	_, refused := errors.AsType[*kerr.Error](err)
	return answer, resp == nil && !refused || errors.Is(err, kerr.RequestTimedOut), err
}
