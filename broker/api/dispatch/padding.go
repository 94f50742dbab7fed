package dispatch

import (
	"bytes"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/server"
	"millrace/net/wire"
)

// maxPaddedBytes is the size up to which a control request keeps its frame as it has arrived.
const maxPaddedBytes = 16 << 10

// withoutPadding returns req, which was decoded from r.Body. If most of that is unknown tagged fields or trailing bytes, it
// replaces the frame by the rest, so that a request that waits holds only the memory that its handler has a use for.
func withoutPadding(r *server.Request, req kmsg.Request) kmsg.Request {
	if len(r.Body) <= maxPaddedBytes {
		return req
	}
	if req.IsFlexible() {
		dropUnknownTags(reflect.ValueOf(req))
	}
	b := encodeBuffers.Get()
	defer encodeBuffers.Put(b)
	b.B = req.AppendTo(b.B[:0])
	if len(b.B) > len(r.Body)/2 {
		return req
	}
	// The byte slices of req alias the frame, so the request is decoded again.
	body, compact := bytes.Clone(b.B), kmsg.RequestForKey(req.Key())
	compact.SetVersion(req.GetVersion())
	err := wire.Guard(func() error { return compact.ReadFrom(body) })
	if err != nil {
		return req
	}
	r.ReplaceBody(body)
	return compact
}

// dropUnknownTags clears every kmsg.Tags in v. Only brokers add tagged fields of their own to large requests, and their
// calls do not pass here.
func dropUnknownTags(v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		dropUnknownTags(v.Elem())
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			dropUnknownTags(v.Index(i))
		}
	case kind == reflect.Struct && v.Type() == reflect.TypeFor[kmsg.Tags]():
		v.SetZero()
	case kind == reflect.Struct:
		for i := range v.NumField() {
			dropUnknownTags(v.Field(i))
		}
	}
}
