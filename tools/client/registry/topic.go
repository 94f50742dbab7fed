package registry

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/naming"
	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/admin"
)

// storageTimeout keeps a registry without a leader from holding up a list of topics.
const storageTimeout = 2 * time.Second

// IsStorage reports whether a topic is the one in which registries store schemas, and the cluster has a registry. Metadata does not call
// that topic internal, because mirrors would skip it. If the registry does not answer, the name alone decides.
func IsStorage(ctx context.Context, client *kgo.Client, topic string) bool {
	if topic != naming.Schemas {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, storageTimeout)
	defer cancel()
	_, err := get[[]string](ctx, Client{OverKafka(client)}, "/schemas/types")
	return !Refused(err, schemas.Disabled)
}

// MarkStorage makes the topic for which IsStorage holds an internal one.
func MarkStorage(ctx context.Context, client *kgo.Client, topics []admin.Topic) {
	for i, t := range topics {
		topics[i].Internal = t.Internal || IsStorage(ctx, client, t.Name)
	}
}
