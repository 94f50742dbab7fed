package hostile

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/framing"
	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
	"millrace/tools/test/rig"
)

const (
	// quietInvoices validates whole payloads.
	quietInvoices = quiet + "-invoices"
	quietSubject  = quietInvoices + "-value"
	// quietFirstSchema is an ID of the quiet user, who registers before the tenant does.
	quietFirstSchema = 1
	// registrationInterval keeps the subject below its limit of versions for more than an hour.
	registrationInterval = 500 * time.Millisecond
)

// quietSchemas is the quiet user's use of the registry. It belongs to that user's loop.
type quietSchemas struct {
	transports   []schemas.Transport // taken in turn
	versions     int
	id           int32 // of the latest version
	registeredAt time.Time
}

// startSchemas creates the validated topic and its first schema.
func (q *quietUser) startSchemas(ctx context.Context) error {
	c := q.cluster
	q.schemas = &quietSchemas{transports: []schemas.Transport{registry.OverKafka(q.client)}}
	for _, addr := range c.registries {
		t, err := schemas.OverHTTP("http://" + quiet + ":" + password + "@" + addr)
		if err != nil {
			return err
		}
		q.schemas.transports = append(q.schemas.transports, t)
	}
	if err := rig.CreateTopic(ctx, c.Bootstrap(), quietInvoices, quietPartitions,
		map[string]*string{schemaconfig.ValueValidation: new("full")}); err != nil {
		return err
	}
	return q.schemas.register(ctx)
}

func (s *quietSchemas) register(ctx context.Context) error {
	s.versions, s.registeredAt = s.versions+1, time.Now()
	text := fmt.Sprintf(`{"type":"record","name":"Invoice","doc":"version %d","fields":[{"name":"paid","type":"boolean"}]}`, s.versions)
	var v schemas.Version
	err := s.transports[s.versions%len(s.transports)].Call(ctx, http.MethodPost, versionsOf(quietSubject), schema.Definition{Text: text}, &v)
	if err == nil {
		s.id = v.ID
	}
	return err
}

// useSchemas produces with the latest schema. After a registration, the partition's leader has to look that up.
func (q *quietUser) useSchemas(ctx context.Context, partition int32) {
	if time.Since(q.schemas.registeredAt) > registrationInterval {
		q.time(ctx, "registration of a schema", q.schemas.register)
		q.time(ctx, "HTTP write with a schema", func(ctx context.Context) error {
			write := route{http.MethodPost, "/v1/topics/" + quietInvoices + "/records", url.Values{"value_schema": {"latest"}}}
			var answer strings.Builder
			err := call(ctx, q.cluster.Nodes[partition].HTTP, quiet, write, strings.NewReader(`{"records":[{"value":{"paid":true}}]}`), &answer)
			if err == nil && !strings.Contains(answer.String(), `"offset"`) {
				err = errors.New(answer.String())
			}
			return err
		})
	}
	record := &kgo.Record{Topic: quietInvoices, Partition: partition, Value: append(framing.AppendID(nil, q.schemas.id), 1)}
	q.time(ctx, "produce with validation", func(ctx context.Context) error { return q.client.ProduceSync(ctx, record).FirstErr() })
}
