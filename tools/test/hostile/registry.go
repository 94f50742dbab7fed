package hostile

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/schema"
	registryserver "millrace/broker/feature/schema/registry"
	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
)

const (
	// manySchemasTopic checks only IDs. The versions of its subject fill the tenant's share of the registry.
	manySchemasTopic = tenant + "-many-schemas"
	// freedVersions of those are deleted again, so that the first registrations of the attacks succeed.
	freedVersions = 4
	// comparedVersions is how many each subject has that is compared with all its versions.
	comparedVersions = 3
)

// tenantSchemas registers the tenant's schemas. After the first error it does nothing.
type tenantSchemas struct {
	ctx context.Context
	schemas.Transport
	err error
}

func (s *tenantSchemas) send(method, target string, body, answer any) {
	if s.err != nil {
		return
	}
	if err := s.Call(s.ctx, method, target, body, answer); err != nil {
		s.err = fmt.Errorf("%s %s: %w", method, target, err)
	}
}

func (s *tenantSchemas) setLevel(subject, level string) {
	s.send(http.MethodPut, "/config/"+subject, map[string]string{"compatibility": level}, new(any))
}

func (s *tenantSchemas) register(subject string, d schema.Definition) int32 {
	var v schemas.Version
	s.send(http.MethodPost, versionsOf(subject), d, &v)
	return v.ID
}

func versionsOf(subject string) string { return schemas.SubjectPath(subject) + "/versions" }

func hasCode(err error, code int) bool {
	refusal, ok := errors.AsType[*schemas.Error](err)
	return ok && refusal.Code == code
}

// fillShare registers large schemas until one is refused, and returns the IDs of those that it keeps.
func (s *tenantSchemas) fillShare(memoryBytes int64) (ids []int32) {
	subject := manySchemasTopic + "-value"
	s.setLevel(subject, "NONE")
	if s.err != nil {
		return nil
	}
	for s.err == nil && int64(len(ids))*schema.MaxBytes < memoryBytes/8 {
		ids = append(ids, s.register(subject, largeAvro(fmt.Sprint("R", len(ids)))))
	}
	if !hasCode(s.err, schemas.NotPermitted) || len(ids) <= freedVersions+1 {
		s.err = errors.Join(s.err, fmt.Errorf("the tenant's share has not ended as expected, after %d large schemas", len(ids)))
		return nil
	}
	s.err = nil
	for version := 1; version <= freedVersions; version++ {
		for _, query := range []string{"", "?permanent=true"} {
			s.send(http.MethodDelete, fmt.Sprintf("%s/%d%s", versionsOf(subject), version, query), nil, new(any))
		}
	}
	return ids[freedVersions : len(ids)-1]
}

// schemaAttacks stores the tenant's schemas, and returns the attacks on the registry, on validation and on filters.
func schemaAttacks(ctx context.Context, c *cluster, d *tenantData) ([]attack, error) {
	if c.registries == nil {
		return nil, nil
	}
	client, err := c.client(tenant, kgo.RequestTimeoutOverhead(time.Minute)) // its schemas take seconds to parse
	if err != nil {
		return nil, err
	}
	defer client.Close()
	s := &tenantSchemas{ctx: ctx, Transport: registry.OverKafka(client)}
	comparisons := s.storeComparedSubjects()
	payloads := s.storePayloadSchemas()
	largeIDs := s.fillShare(c.limits[0].bytes)
	if s.err != nil {
		return nil, s.err
	}
	forbidden := forbiddenRequests()
	for _, r := range forbidden {
		if err := s.Call(ctx, r.method, r.target, r.body, new(any)); !hasCode(err, schemas.Forbidden) {
			return nil, fmt.Errorf("%s: the tenant was not denied the request; its error is %v", r.name, err)
		}
	}
	var listed []string
	if err := s.Call(ctx, http.MethodGet, "/subjects", nil, &listed); err != nil || slices.Contains(listed, quietSubject) {
		return nil, errors.Join(err, fmt.Errorf("the tenant sees the subjects %v", listed))
	}
	asBroker := untypedRequest(registryserver.NodeCall.Type, "", schemas.Request{Method: http.MethodGet, Target: "/schemas"})
	if err := checkDenied(ctx, c, asBroker); err != nil {
		return nil, fmt.Errorf("pose as a broker: %w", err)
	}
	attacks := []attack{
		sending("schemas: pose as a broker", inTurn, func() []byte { return frameOf(asBroker, 0) }),
		repeating("schemas: register and delete", maxSends, registerAndDelete),
		repeating("schemas: HTTP: stop in the middle of a schema", maxSends, stallRegistration),
	}
	for _, r := range slices.Concat(comparisons, costlyRequests(largeIDs[0]), forbidden) {
		attacks = append(attacks, r.overKafka(d), r.overHTTP())
	}
	onRecords, err := recordAttacks(ctx, c, d, client, payloads, largeIDs)
	return append(attacks, onRecords...), err
}

// A registryRequest may have the placeholder fresh in its target and its body.
type registryRequest struct {
	name, method, target string
	body                 any
	habit                habit
}

// storeComparedSubjects returns the requests that compare a new schema with all versions of a subject, in both directions.
func (s *tenantSchemas) storeComparedSubjects() (requests []registryRequest) {
	all := costlyToCompare()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		subject := tenant + "-" + name
		s.setLevel(subject, "NONE")
		for i := range comparedVersions {
			d := all[name]
			d.Text = strings.ReplaceAll(d.Text, fresh, fmt.Sprint("v", i))
			s.register(subject, d)
		}
		s.setLevel(subject, "FULL_TRANSITIVE")
		requests = append(requests, registryRequest{"compare " + name, http.MethodPost, "/compatibility" + versionsOf(subject) + "?normalize=true", all[name], inTurn})
	}
	return requests
}

func smallSchema(name string) schema.Definition {
	return schema.Definition{Text: `{"type":"fixed","size":1,"name":"F` + name + `"}`}
}

func costlyRequests(largeID int32) []registryRequest {
	const get, post = http.MethodGet, http.MethodPost
	manyVersions, newSubject := manySchemasTopic+"-value", tenant+"-"+fresh
	withImports := smallSchema(fresh)
	for i := range int32(4) {
		withImports.References = append(withImports.References, schema.Reference{Name: fmt.Sprint("R", i), Subject: manyVersions, Version: freedVersions + 1 + i})
	}
	return []registryRequest{
		{"register small schemas", post, versionsOf(newSubject), smallSchema(fresh), inTurn},
		{"register large schemas", post, versionsOf(newSubject), largeAvro("R" + fresh), inTurn},
		{"register schemas with large references", post, versionsOf(newSubject), withImports, inTurn},
		{"register a schema that is too deep", post, versionsOf(newSubject), schema.Definition{Text: strings.Repeat("[", schema.MaxBytes)}, inTurn},
		{"configure new subjects", http.MethodPut, "/config/" + newSubject, json.RawMessage(`{"defaultMetadata":{"a":"` + strings.Repeat("a", 60_000) + `"}}`), inTurn},
		{"look up a schema among large ones", post, schemas.SubjectPath(manyVersions) + "?normalize=true", smallSchema(fresh), inTurn},
		{"list subjects", get, "/subjects?deleted=true", nil, inTurn},
		{"list large schemas", get, "/schemas?limit=12&subjectPrefix=" + manyVersions, nil, inTurn},
		{"list large schemas, and never read", get, "/schemas?limit=12&subjectPrefix=" + manyVersions, nil, neverRead},
		{"get a large schema, and never read", get, schemas.IDPath(schema.ID{Number: largeID}), nil, neverRead},
		{"get a descriptor", get, versionsOf(tenant+"-protobuf-messages") + "/1?format=serialized", nil, inTurn},
		{"get unknown schemas", get, "/schemas/guids/" + fresh + "-0000-0000-0000-000000000000", nil, inTurn},
	}
}

func forbiddenRequests() []registryRequest {
	referring := schema.Definition{Text: `"Invoice"`, References: []schema.Reference{{Name: "Invoice", Subject: quietSubject, Version: 1}}}
	return []registryRequest{
		{"read another user's subject", http.MethodGet, versionsOf(quietSubject) + "/latest", nil, inTurn},
		{"read another user's schema", http.MethodGet, schemas.IDPath(schema.ID{Number: quietFirstSchema}), nil, inTurn},
		{"refer to another user's schema", http.MethodPost, versionsOf(tenant + "-thief"), referring, inTurn},
		{"register in another user's subject", http.MethodPost, versionsOf(quietSubject), smallSchema(fresh), inTurn},
		{"delete another user's subject", http.MethodDelete, schemas.SubjectPath(quietSubject), nil, inTurn},
		{"make the registry read-only", http.MethodPut, "/mode", map[string]string{"mode": "READONLY"}, inTurn},
		{"import IDs", http.MethodPut, "/mode/" + tenant + "-imported", map[string]string{"mode": "IMPORT"}, inTurn},
	}
}

func (r registryRequest) encodedBody() (b []byte) {
	if r.body != nil {
		b, _ = json.Marshal(r.body) // strings and numbers
	}
	return b
}

func (r registryRequest) overKafka(d *tenantData) attack {
	a := sending("schemas: "+r.name, r.habit, func() []byte {
		return frameOf(schemas.Call.Request("", schemas.Request{Method: r.method, Target: r.target, Body: r.encodedBody()}), 0)
	})
	a.rounds = 4
	return a
}

func (r registryRequest) overHTTP() attack {
	body := r.encodedBody()
	return repeating("schemas: HTTP: "+r.name, maxSends, func(ctx context.Context, c *cluster, node int, user string) {
		name, response := freshName(), io.Discard
		if r.habit == neverRead {
			response = untilDone{ctx}
		}
		path, query, _ := strings.Cut(strings.ReplaceAll(r.target, fresh, name), "?")
		values, _ := url.ParseQuery(query) // it is well-formed
		_ = call(ctx, c.registries[node], user, route{r.method, path, values}, bytes.NewReader(bytes.ReplaceAll(body, []byte(fresh), []byte(name))), response)
	})
}

// registerAndDelete makes three commits, and gives the memory back.
func registerAndDelete(ctx context.Context, c *cluster, node int, user string) {
	name := freshName()
	subject, body := tenant+"-"+name, registryRequest{body: smallSchema(name)}.encodedBody()
	_ = call(ctx, c.registries[node], user, route{method: http.MethodPost, path: versionsOf(subject)}, bytes.NewReader(body), io.Discard)
	for _, query := range []url.Values{nil, {"permanent": {"true"}}} {
		_ = call(ctx, c.registries[node], user, route{http.MethodDelete, schemas.SubjectPath(subject), query}, nil, io.Discard)
	}
}

func stallRegistration(ctx context.Context, c *cluster, node int, user string) {
	body := io.MultiReader(strings.NewReader(largeBody[:schemas.MaxBodyBytes-1]), untilDone{ctx})
	_ = call(ctx, c.registries[node], user, route{method: http.MethodPost, path: versionsOf(tenant + "-stalled")}, body, io.Discard)
}
