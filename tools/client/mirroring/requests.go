package mirroring

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// ErrUnsupported means that the cluster does not know the requests.
var ErrUnsupported = errors.New("this is Kafka, or a Millrace without mirrors; point --brokers at the Millrace cluster that holds the copy")

// List returns all mirrors, sorted by name. It retries until ctx ends.
func List(ctx context.Context, client *kgo.Client, detail mirrors.Detail) ([]mirrors.Mirror, error) {
	return query(ctx, client, "", detail)
}

// Describe returns one mirror. It retries until ctx ends. The error wraps kerr.ResourceNotFound if there is no such mirror.
func Describe(ctx context.Context, client *kgo.Client, name string, detail mirrors.Detail) (mirrors.Mirror, error) {
	found, err := query(ctx, client, name, detail)
	switch {
	case err != nil:
		return mirrors.Mirror{}, err
	case len(found) != 1:
		return mirrors.Mirror{}, ErrUnsupported
	}
	return found[0], nil
}

func query(ctx context.Context, client *kgo.Client, name string, detail mirrors.Detail) (found []mirrors.Mirror, err error) {
	found, err = admin.Query(ctx, client, mirrors.StatusCall, name, mirrors.Query{Detail: detail})
	if errors.Is(err, extension.ErrUnsupported) || errors.Is(err, kerr.InvalidRequest) && name == "" {
		return nil, ErrUnsupported
	}
	return found, explainInvalid(ctx, client, err)
}

// explainInvalid tells a request that the broker does not know from one with a mistake.
func explainInvalid(ctx context.Context, client *kgo.Client, err error) error {
	if !errors.Is(err, kerr.InvalidRequest) {
		return err
	}
	if _, other := List(ctx, client, mirrors.OnlySettings); errors.Is(other, ErrUnsupported) {
		return other
	}
	return err
}

// answerTimeout includes the time in which a promotion that has timed out undoes its changes.
const answerTimeout = mirrors.CommandTimeoutMs*time.Millisecond + 30*time.Second

// Run sends a command to the first seed of a client with the given options.
func Run(ctx context.Context, options []kgo.Opt, name string, c mirrors.Command) (o mirrors.Outcome, err error) {
	client, err := admin.CommandClient(options, answerTimeout)
	if err != nil {
		return o, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	o, unknown, err := admin.Command(ctx, client, mirrors.CommandCall, name, c)
	if unknown && !c.DryRun {
		return o, fmt.Errorf("the result is unknown (%s), and the command may still take effect; see `millrace mirror status %s`",
			display.NetworkCause(err), display.ShellWord(name))
	}
	return o, explainInvalid(ctx, client, err)
}
