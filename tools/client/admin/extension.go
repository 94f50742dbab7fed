package admin

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension"
	"millrace/tools/client/records"
)

// Ask sends a request of package extension to one broker, once.
func Ask(ctx context.Context, broker kmsg.Requestor, kind kmsg.ConfigResourceType, name string, query, answer any) error {
	resp, err := extension.NewRequest(kind, name, query).RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	return extension.ReadAnswer(resp, answer)
}

// Query sends a request of package extension that any broker answers, and retries until ctx ends. It asks the first seed, which
// has seen the changes of Command, and the others only if that fails.
func Query(ctx context.Context, client *kgo.Client, kind kmsg.ConfigResourceType, name string, query, answer any) error {
	seeds, attempts := client.SeedBrokers(), 0
	return records.Retry(ctx, func() error {
		seed := seeds[attempts%len(seeds)]
		attempts++
		return Ask(ctx, seed, kind, name, query, answer)
	})
}

// CommandClient returns a client for Command. An ordinary one does not wait long enough for the answer. The caller closes it.
func CommandClient(options []kgo.Opt, timeout time.Duration) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.RequestTimeoutOverhead(timeout)}, options...)...)
}

// Command sends a request of package extension to the first seed, once. If unknown is true, the broker may still carry it out
// although there is an error.
func Command(ctx context.Context, client *kgo.Client, kind kmsg.ConfigResourceType, name string, command, answer any) (unknown bool, err error) {
	resp, err := extension.NewRequest(kind, name, command).RequestWith(ctx, client.SeedBrokers()[0])
	if err == nil {
		err = extension.ReadAnswer(resp, answer)
	}
	_, refused := errors.AsType[*kerr.Error](err)
	return resp == nil && !refused || errors.Is(err, kerr.RequestTimedOut), err
}
