// Package registry reaches a schema registry for the command line, the console and the HTTP API. Any goroutine may call it.
package registry

import (
	"context"
	"errors"
	"net/http"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension"
	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/admin"
)

// OverKafka returns the Transport to the registry of a client's cluster, with the client's rights. The brokers pass reads on to an
// external registry, if they are configured with one. Apache Kafka answers like a cluster without a registry.
func OverKafka(client *kgo.Client) schemas.Transport {
	return func(ctx context.Context, q schemas.Request) (r schemas.Response, err error) {
		if q.Method == http.MethodGet {
			r, err = admin.Query(ctx, client, schemas.Call, "", q)
		} else {
			r, _, err = admin.Command(ctx, client, schemas.Call, "", q)
		}
		if errors.Is(err, extension.ErrUnsupported) || errors.Is(err, kerr.InvalidRequest) {
			return schemas.NoRegistry("this is Kafka, or a Millrace without a schema registry"), nil
		}
		return r, err
	}
}

// OnDemand is OverKafka with a client that it opens for its first request.
func OnDemand(newClient func(...kgo.Opt) (*kgo.Client, error)) schemas.Transport {
	open := sync.OnceValues(func() (*kgo.Client, error) { return newClient() })
	return func(ctx context.Context, q schemas.Request) (schemas.Response, error) {
		client, err := open()
		if err != nil {
			return schemas.Response{}, err
		}
		return OverKafka(client)(ctx, q)
	}
}
