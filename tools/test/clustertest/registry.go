package clustertest

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"testing"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
)

// WithRegistry adds a listener of the schema registry to o.
func WithRegistry(o Options) Options {
	props := map[string]string{"schema.registry.listener": "127.0.0.1:0"}
	maps.Copy(props, o.Props)
	o.Props = props
	return o
}

// RegistryAt is a client of a registry, whose methods fail the test.
type RegistryAt struct {
	T *testing.T
	schemas.Transport
}

// RegistryOf uses the listener of a running node.
func RegistryOf(t *testing.T, n *Node) RegistryAt {
	t.Helper()
	transport, err := schemas.OverHTTP(n.Broker.Report().Ports[schemas.Port])
	Must(t, err)
	return RegistryAt{t, transport}
}

// AvroRecord returns a schema with the given fields after an id.
func AvroRecord(name, fields string) schema.Definition {
	return schema.Definition{Text: fmt.Sprintf(`{"type":"record","name":%q,"fields":[{"name":"id","type":"long"}%s]}`, name, fields)}
}

// TryRegister registers a schema and returns its ID.
func (r RegistryAt) TryRegister(subject string, d schema.Definition) (int32, error) {
	var v schemas.Version
	err := r.Call(r.T.Context(), http.MethodPost, schemas.SubjectPath(subject)+"/versions", d, &v)
	return v.ID, err
}

// Register is like TryRegister, but fails the test on an error.
func (r RegistryAt) Register(subject string, d schema.Definition) int32 {
	r.T.Helper()
	id, err := r.TryRegister(subject, d)
	Must(r.T, err)
	return id
}

// Want checks the body of a response, or its error code if want is a number of three or five digits after an exclamation mark.
func (r RegistryAt) Want(method, target string, body any, want string) {
	r.T.Helper()
	var answer json.RawMessage
	err := r.Call(r.T.Context(), method, target, body, &answer)
	got := string(answer)
	if refusal, ok := errors.AsType[*schemas.Error](err); ok {
		got = fmt.Sprint("!", refusal.Code)
	}
	if got != want && (want != "" || err != nil) {
		r.T.Errorf("%s %s gives %s (%v), want %s", method, target, got, err, want)
	}
}
