package wire

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Refuser puts an error into the response of any API. It relies on kmsg giving the same names to the lists and the keys of a
// request and of its response. The other fields of an entry get their defaults.
type Refuser struct {
	Code        int16
	Message     *string // may be nil
	MaxMessages int     // how many errors get the Message; 0 means all
	Errors      int     // set so far
}

// SetError sets the error at the top level of a response, if that has a field for one.
func (r *Refuser) SetError(resp kmsg.Response) { r.setError(reflect.ValueOf(resp).Elem()) }

// AddEntries gives resp one entry with the error for each topic, partition or other item of req.
func (r *Refuser) AddEntries(resp kmsg.Response, req kmsg.Request) {
	out := reflect.ValueOf(resp).Elem()
	r.mirrorLists(out, reflect.ValueOf(req).Elem())
	if req, ok := req.(*kmsg.AlterReplicaLogDirsRequest); ok { // the response lacks the level of the log dirs
		for _, dir := range req.Dirs {
			r.mirrorLists(out, reflect.ValueOf(dir))
		}
	}
}

// AddItems is AddEntries for a slice with some items of a request. The response must have only one list.
func (r *Refuser) AddItems(resp kmsg.Response, items any) {
	for _, field := range reflect.ValueOf(resp).Elem().Fields() {
		if field.Kind() == reflect.Slice {
			r.mirrorList(field, reflect.ValueOf(items))
		}
	}
}

// requestLists gives, for a list of a response, the lists of requests that it answers besides one of the same name.
var requestLists = map[string][]string{
	"Topics":            {"TopicNames"},
	"Groups":            {"GroupIDs"},
	"Coordinators":      {"CoordinatorKeys"},
	"TransactionStates": {"TransactionalIDs"},
	"Results":           {"Creations", "Filters", "Deletions", "Upsertions", "Users", "FeatureUpdates"},
}

// keyFields are the fields that identify an entry of a response. An item that is not a struct goes into the entry's
// first such field.
var keyFields = []string{
	"Partition", "Group", "GroupID", "Key", "TransactionalID", "Topic", "TopicID", "ProducerID", "ResourceType", "ResourceName", "User",
	"Feature",
}

// mirrorLists appends to each list of out the entries for the matching lists of in.
func (r *Refuser) mirrorLists(out, in reflect.Value) {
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

func (r *Refuser) mirrorList(list, items reflect.Value) {
	first := list.Len()
	list.Grow(items.Len())
	list.SetLen(first + items.Len())
	for i := range items.Len() {
		entry, item := list.Index(first+i), items.Index(i)
		entry.SetZero() // the list may have had spare capacity
		entry.Addr().Interface().(interface{ Default() }).Default()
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
func (r *Refuser) setError(v reflect.Value) bool {
	code := v.FieldByName("ErrorCode")
	if !code.IsValid() {
		return false
	}
	code.SetInt(int64(r.Code))
	r.Errors++
	if r.Message == nil || r.MaxMessages > 0 && r.Errors > r.MaxMessages {
		return true
	}
	message := v.FieldByName("ErrorMessage")
	if message.IsValid() {
		message.Set(reflect.ValueOf(r.Message))
	}
	return true
}
