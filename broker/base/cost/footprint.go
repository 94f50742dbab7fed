package cost

import (
	"reflect"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// footprint is the size of a response or of a part of one, in bytes.
type footprint struct {
	memory  int // as if no string or slice were shared
	encoded int // no version's encoding is longer, apart from the headers of tagged fields
}

// lengthBytes is the longest encoding of the length of a string or an array below 256 MiB.
const lengthBytes = 4

// plan says how to find the footprint of the values of a type.
type plan struct {
	own    footprint // without what the value points to
	kind   reflect.Kind
	elem   *plan       // of a slice or a pointer
	fields []fieldPlan // those of a struct that point to more
}

type fieldPlan struct {
	index int
	*plan
}

var plans sync.Map // from reflect.Type to *plan

// EncodedBytes returns about the length of a response's encoding, and rather more.
func EncodedBytes(resp kmsg.Response) int { return footprintOf(resp).encoded }

// footprintOf measures the kmsg struct that part points to.
func footprintOf(part any) (f footprint) {
	v := reflect.ValueOf(part)
	p, ok := plans.Load(v.Type())
	if !ok {
		p = planOf(v.Type())
		plans.Store(v.Type(), p)
	}
	p.(*plan).addIndirect(v, &f)
	return f
}

func planOf(t reflect.Type) *plan {
	p := &plan{kind: t.Kind(), own: footprint{memory: int(t.Size()), encoded: int(t.Size())}}
	switch p.kind {
	case reflect.String:
		p.own.encoded = lengthBytes
	case reflect.Slice, reflect.Pointer:
		p.own.encoded, p.elem = lengthBytes, planOf(t.Elem())
	case reflect.Map: // the unknown tagged fields, of which a response has none
		p.own.encoded = 1
	case reflect.Struct:
		p.own.encoded = 0
		for i := range t.NumField() {
			field := planOf(t.Field(i).Type)
			p.own.encoded += field.own.encoded
			if field.indirect() {
				p.fields = append(p.fields, fieldPlan{i, field})
			}
		}
	}
	return p
}

// indirect reports whether values point to more memory.
func (p *plan) indirect() bool { return p.kind == reflect.String || p.elem != nil || p.fields != nil }

// addIndirect adds what v points to.
func (p *plan) addIndirect(v reflect.Value, f *footprint) {
	switch p.kind {
	case reflect.String:
		f.add(footprint{1, 1}, v.Len())
	case reflect.Pointer:
		if !v.IsNil() {
			f.add(p.elem.own, 1)
			p.elem.addIndirect(v.Elem(), f)
		}
	case reflect.Slice:
		f.add(p.elem.own, v.Len())
		for i := 0; p.elem.indirect() && i < v.Len(); i++ {
			p.elem.addIndirect(v.Index(i), f)
		}
	case reflect.Struct:
		for _, field := range p.fields {
			field.addIndirect(v.Field(field.index), f)
		}
	}
}

func (f *footprint) add(each footprint, n int) {
	f.memory += each.memory * n
	f.encoded += each.encoded * n
}
