package tiering

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension"
	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// ErrUnsupported means that the cluster does not know the requests.
var ErrUnsupported = errors.New("this is Kafka, or a Millrace without tiered storage and backups; upgrade it, or name another cluster with --brokers")

// isUnsupported judges the error of a query, which has no field that a broker could refuse.
func isUnsupported(err error) bool {
	return errors.Is(err, extension.ErrUnsupported) || errors.Is(err, kerr.InvalidRequest)
}

// Status describes the store and the backups. It retries until ctx ends.
func Status(ctx context.Context, client *kgo.Client, q tiers.Query) (s tiers.Status, err error) {
	if s, err = admin.Query(ctx, client, tiers.StatusCall, "", q); isUnsupported(err) {
		err = ErrUnsupported
	}
	return s, err
}

// Topic describes where the records of a topic are. It retries until ctx ends, also for an unknown topic.
func Topic(ctx context.Context, client *kgo.Client, name string) (t tiers.Topic, err error) {
	if t, err = admin.Query(ctx, client, tiers.TopicCall, name, tiers.Query{}); isUnsupported(err) {
		err = ErrUnsupported
	}
	return t, err
}

// answerTimeout leaves a busy broker the time to report that a command has timed out.
const answerTimeout = tiers.CommandTimeoutMs*time.Millisecond + 30*time.Second

// Run sends a command to the first seed of a client with the given options.
func Run(ctx context.Context, options []kgo.Opt, c tiers.Command) (o tiers.Outcome, err error) {
	client, err := admin.CommandClient(options, answerTimeout)
	if err != nil {
		return o, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	o, unknown, err := admin.Command(ctx, client, tiers.CommandCall, "", c)
	if unknown && !c.DryRun && c.Verb != tiers.List && c.Verb != tiers.Verify {
		return o, fmt.Errorf("the result is unknown (%s), and the command may still take effect; see `millrace tier status`", display.NetworkCause(err))
	}
	if isUnsupported(err) { // or the command has a mistake
		if _, other := Status(ctx, client, tiers.Query{}); errors.Is(other, ErrUnsupported) {
			return o, other
		}
	}
	return o, err
}
