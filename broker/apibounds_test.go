package broker_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker"
	"millrace/broker/base/cost"
	"millrace/broker/brokertest"
	"millrace/net/wire"
)

// fillWithName puts one element in each array of a request, and name in each string.
func fillWithName(v reflect.Value, name string) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(name)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillWithName(v.Elem(), name)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fillWithName(v.Index(0), name)
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				fillWithName(v.Field(i), name)
			}
		}
	}
}

// Only a flexible version can carry an overlong name. The refusals of the others are checked without the broker.
func TestEveryAPIHasABoundAndARefusal(t *testing.T) {
	c := brokertest.Start(t, nil).Dial(t)
	bounds := broker.APIBounds()
	for _, api := range c.Do(kmsg.NewPtrApiVersionsRequest()).(*kmsg.ApiVersionsResponse).ApiKeys {
		name, bound := kmsg.NameForKey(api.ApiKey), bounds[api.ApiKey]
		if !bound.Declared() {
			t.Errorf("%s has the bound %+v", name, bound)
		}
		for version := api.MinVersion; version <= api.MaxVersion && api.ApiKey > kmsg.Fetch.Int16(); version++ {
			req := kmsg.RequestForKey(api.ApiKey)
			fillWithName(reflect.ValueOf(req).Elem(), "name")
			req.SetVersion(version)
			wantRefusal(t, req, cost.Refusal(req, &cost.Excess{Limit: cost.Items, Max: 1}))

			fillWithName(reflect.ValueOf(req).Elem(), strings.Repeat("x", bound.NameBytes+1))
			size, err := cost.Measure(api.ApiKey, version, req.AppendTo(nil))
			if req.IsFlexible() && (err != nil || size.LongestName > 0) {
				wantRefusal(t, req, c.Do(req))
			}
		}
	}
}

// wantRefusal checks that the encoding of resp has errors, and only those of a refusal.
func wantRefusal(t *testing.T, req kmsg.Request, resp kmsg.Response) {
	t.Helper()
	decoded, codes := req.ResponseKind(), map[error]int{}
	if resp != nil && decoded.ReadFrom(resp.AppendTo(nil)) == nil {
		wire.EachErrorCode(decoded, func(code int16) { codes[kerr.ErrorForCode(code)]++ })
		delete(codes, nil)
	}
	if len(codes) != 1 || codes[kerr.InvalidRequest]+codes[kerr.InvalidCommitOffsetSize] == 0 {
		t.Errorf("%s v%d is refused with the errors %v", kmsg.NameForKey(req.Key()), req.GetVersion(), codes)
	}
}
