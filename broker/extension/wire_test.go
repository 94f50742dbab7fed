package extension_test

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/extension"
	"millrace/broker/extension/connections"
	"millrace/broker/extension/counts"
	"millrace/broker/extension/purge"
	"millrace/broker/extension/trace"
	"millrace/broker/extension/waiting"
	"millrace/broker/metrics/status"
	"millrace/net/wire/wiretest"
)

// filled returns a value in which every field is set, so that its JSON has every key.
func filled[T any]() (value T) {
	fill(reflect.ValueOf(&value).Elem())
	return value
}

func fill(v reflect.Value) {
	switch kind := v.Kind(); {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1, 0).UTC()))
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			if field.Tag.Get("json") != "-" {
				fill(value)
			}
		}
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case kind == reflect.Map:
		key, element := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key)
		fill(element)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, element)
	case kind == reflect.String:
		v.SetString("s")
	case kind == reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}

func checkExchange[Query, Answer any](g *wiretest.Golden, name string, kind kmsg.ConfigResourceType) {
	request := func(q Query) *kmsg.DescribeConfigsRequest {
		req := extension.NewRequest(kind, "topic", q)
		req.Version = 4
		return req
	}
	wiretest.Check(g, name+" request", filled[Query](), func(q Query) []byte { return request(q).AppendTo(nil) }, func(b []byte) (q Query, err error) {
		req := &kmsg.DescribeConfigsRequest{Version: 4}
		if err = req.ReadFrom(b); err == nil {
			_, err = extension.Decode(req, &q)
		}
		return q, err
	})
	req := request(filled[Query]())
	encode := func(a Answer) []byte { return extension.Respond(req, a, 0, "").AppendTo(nil) }
	wiretest.Check(g, name+" response", filled[Answer](), encode, func(b []byte) (a Answer, err error) {
		resp := &kmsg.DescribeConfigsResponse{Version: 4}
		if err = resp.ReadFrom(b); err == nil {
			err = extension.ReadAnswer(resp, &a)
		}
		return a, err
	})
	g.Bytes(name+" refusal", extension.Respond(req, nil, kerr.InvalidRequest.Code, "message").AppendTo(nil))
}

func TestMessagesMatchTheGoldenBytes(t *testing.T) {
	g := wiretest.Open(t)
	checkExchange[trace.FindQuery, trace.FindAnswer](g, "find", extension.FindResourceType)
	checkExchange[trace.RecordQuery, trace.RecordAnswer](g, "trace", extension.TraceResourceType)
	checkExchange[counts.Query, []counts.Count](g, "count", extension.CountResourceType)
	checkExchange[waiting.ListQuery, waiting.ListAnswer](g, "list waiting", extension.ListWaitingResourceType)
	checkExchange[waiting.CancelQuery, []waiting.Outcome](g, "cancel waiting", extension.CancelWaitingResourceType)
	checkExchange[purge.Query, purge.Answer](g, "purge", extension.PurgeResourceType)
	checkExchange[connections.Query, connections.Listing](g, "list connections", extension.ListConnectionsResourceType)
	checkExchange[connections.CloseQuery, connections.Connection](g, "close connection", extension.CloseConnectionResourceType)

	g.Bytes("status resource type", []byte{extension.StatusResourceType})
	wiretest.CheckJSON(g, "status query", filled[status.Query]())
	answer, err := json.Marshal(filled[status.Node]())
	if err != nil {
		t.Fatal(err)
	}
	g.Bytes("status answer", answer)
}
