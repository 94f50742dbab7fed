package cost

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// usualMessages is how many items of a refusal carry the message as well as the code.
const usualMessages = 1000

// Refusal returns the response to a request that exceeds a limit, with an error that clients do not retry. The error is
// at the top level if the version has a code there, and otherwise in each item. So Refusal returns nil if it needs items
// and req has none, for example because it has not been decoded.
func Refusal(req kmsg.Request, e *Excess) kmsg.Response {
	r := refuser{code: kerr.InvalidRequest.Code, message: new(e.Message()), maxMessages: usualMessages}
	if e.Limit == ResponseBytes { // the refusal replaces a much larger response, and a tool may show the error of any item
		r.maxMessages = max(usualMessages, e.Max/4/len(*r.message))
	}
	resp := req.ResponseKind()
	out := reflect.ValueOf(resp).Elem()
	setDefaults(out)
	switch req := req.(type) {
	case *kmsg.OffsetCommitRequest, *kmsg.TxnOffsetCommitRequest:
		r.code = kerr.InvalidCommitOffsetSize.Code
	case *kmsg.AlterReplicaLogDirsRequest: // the response lacks the level of the log dirs
		for _, dir := range req.Dirs {
			r.mirrorLists(out, reflect.ValueOf(dir))
		}
	case *kmsg.DescribeLogDirsRequest: // its items are not those of the response
		if req.Version < 3 {
			return &kmsg.DescribeLogDirsResponse{Version: req.Version, Dirs: []kmsg.DescribeLogDirsResponseDir{{ErrorCode: r.code}}}
		}
	case *kmsg.MetadataRequest: // clients ignore most codes at the top level
		if req.Version >= 13 && len(req.Topics) > 0 {
			r.mirrorLists(out, reflect.ValueOf(req).Elem())
		}
	}
	code := out.FieldByName("ErrorCode")
	if code.IsValid() && (prober{resp.AppendTo}).encodes(code) {
		r.setError(out)
		return resp
	}
	if code.IsValid() {
		code.SetInt(0)
	}
	r.mirrorLists(out, reflect.ValueOf(req).Elem())
	if r.errors == 0 {
		return nil
	}
	return resp
}

// refuser gives a response one entry with an error for each item of a request.
type refuser struct {
	code        int16
	message     *string
	maxMessages int
	errors      int // set so far
}

// requestLists gives, for a list of a response, the lists of requests that it answers besides one of the same name.
var requestLists = map[string][]string{
	"Topics":            {"TopicNames"},
	"Groups":            {"GroupIDs"},
	"Coordinators":      {"CoordinatorKeys"},
	"TransactionStates": {"TransactionalIDs"},
	"Results":           {"Creations", "Filters", "Deletions", "Upsertions"},
}

// keyFields are the fields that identify an entry of a response. An item that is not a struct goes into the entry's
// first such field.
var keyFields = []string{
	"Partition", "Group", "GroupID", "Key", "TransactionalID", "Topic", "TopicID", "ProducerID", "ResourceType", "ResourceName", "User",
}

// mirrorLists appends to each list of out the entries for the matching lists of in.
func (r *refuser) mirrorLists(out, in reflect.Value) {
	for i := range out.NumField() {
		if out.Field(i).Kind() != reflect.Slice {
			continue
		}
		name := out.Type().Field(i).Name
		for _, source := range append([]string{name}, requestLists[name]...) {
			items := in.FieldByName(source)
			if items.IsValid() {
				r.mirrorList(out.Field(i), items)
			}
		}
	}
}

func (r *refuser) mirrorList(list, items reflect.Value) {
	first := list.Len()
	list.Grow(items.Len())
	list.SetLen(first + items.Len())
	for i := range items.Len() {
		entry, item := list.Index(first+i), items.Index(i)
		setDefaults(entry)
		identify(entry, item)
		if !r.setError(entry) {
			r.mirrorLists(entry, item)
		}
	}
}

// identify copies what identifies an item into its entry.
func identify(entry, item reflect.Value) {
	if quota, ok := item.Addr().Interface().(*kmsg.AlterClientQuotasRequestEntry); ok {
		out := entry.Addr().Interface().(*kmsg.AlterClientQuotasResponseEntry)
		for _, part := range quota.Entity {
			out.Entity = append(out.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: part.Type, Name: part.Name})
		}
		return
	}
	for i := range entry.NumField() {
		name := entry.Type().Field(i).Name
		if !slices.Contains(keyFields, name) {
			continue
		}
		if item.Kind() != reflect.Struct {
			assign(entry.Field(i), item)
			return
		}
		if name == "User" {
			name = "Name"
		}
		assign(entry.Field(i), item.FieldByName(name))
	}
}

// assign copies from, if it is valid. A string may be nullable on one side only.
func assign(to, from reflect.Value) {
	switch {
	case !from.IsValid():
	case from.Type() == to.Type():
		to.Set(from)
	case reflect.PointerTo(from.Type()) == to.Type():
		to.Set(from.Addr())
	}
}

// setError sets the error of a struct, and reports whether it has a field for one.
func (r *refuser) setError(v reflect.Value) bool {
	code := v.FieldByName("ErrorCode")
	if !code.IsValid() {
		return false
	}
	code.SetInt(int64(r.code))
	r.errors++
	if r.errors > r.maxMessages {
		return true
	}
	message := v.FieldByName("ErrorMessage")
	if message.IsValid() {
		message.Set(reflect.ValueOf(r.message))
	}
	return true
}

func setDefaults(v reflect.Value) { v.Addr().Interface().(interface{ Default() }).Default() }
