package protobuf

import (
	"cmp"
	"slices"
	"sort"
	"strings"
	"unsafe"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// message is what reading and writing records needs of a message type.
type message struct {
	name      string
	inPackage string     // name without the package
	indexes   []int32    // as the text counts them; nil if it is imported or a map entry
	nested    []*message // by their index in the text, unless it is imported
	described []*message // likewise, with all map entries in their places, as in the descriptor that protoc makes
	fields    []field    // in the order of their numbers, with extensions
	byNumber  []*field   // for low numbers
	byName    map[string]*field
	oneofs    []string
	required  int
	extension [][2]protowire.Number // the extension ranges, sorted, each without its end
	form      form
}

type field struct {
	name     string // in brackets for an extension
	key      string // "name":
	absent   string // the JSON value if the field is absent and has no presence
	number   protowire.Number
	index    int32 // in message.fields
	oneof    int32 // in message.oneofs, or -1
	required int32 // its place among the required fields, or -1
	kind     protoreflect.Kind
	wire     protowire.Type // of one value
	repeated bool
	packed   bool
	isMap    bool
	message  *message
	enum     *enum
}

type enum struct {
	name    string
	closed  bool
	isNull  bool             // google.protobuf.NullValue
	names   map[int32]string // the first of each number
	numbers map[string]int32
}

// field returns the field with a number, or nil.
func (m *message) field(number protowire.Number) *field {
	if int(number) < len(m.byNumber) {
		return m.byNumber[number]
	}
	return m.searchField(number)
}

func (m *message) searchField(number protowire.Number) *field {
	if i := sort.Search(len(m.fields), func(i int) bool { return m.fields[i].number >= number }); i < len(m.fields) && m.fields[i].number == number {
		return &m.fields[i]
	}
	return nil
}

func (m *message) inExtensionRange(number protowire.Number) bool {
	i := sort.Search(len(m.extension), func(i int) bool { return m.extension[i][1] > number })
	return i < len(m.extension) && m.extension[i][0] <= number
}

// isNumeric reports whether a list of the field's values can be packed.
func (f *field) isNumeric() bool {
	return f.wire != protowire.BytesType && f.wire != protowire.StartGroupType
}

// messageBuilder converts descriptors. It uses a queue, because a chain of field types can be as long as the schema.
type messageBuilder struct {
	*parsed
	hidden     map[string]bool // the map entries that the text does not show
	enums      map[protoreflect.FullName]*enum
	extensions map[protoreflect.FullName][]protoreflect.FieldDescriptor // by the message that they extend
	queue      []protoreflect.MessageDescriptor                         // whose fields are not yet converted
}

// addMessages converts the messages of the root, which is the first file, and those of its imports, which an Any may hold.
func (p *parsed) addMessages(files []linker.File, hidden map[string]bool) {
	p.messages = map[string]*message{}
	b := messageBuilder{parsed: p, enums: map[protoreflect.FullName]*enum{}, extensions: map[protoreflect.FullName][]protoreflect.FieldDescriptor{}}
	b.hidden = hidden
	p.top, _ = b.addIndexed(files[0].Messages(), nil)
	eachDescriptor(files, func(d protoreflect.Descriptor) {
		switch d := d.(type) {
		case protoreflect.MessageDescriptor:
			if d.ParentFile().Path() != descriptorPath { // large, and imported only for options
				b.message(d)
			}
		case protoreflect.FieldDescriptor:
			if d.IsExtension() {
				extended := d.ContainingMessage().FullName()
				b.extensions[extended] = append(b.extensions[extended], d)
			}
		}
	})
	for i := 0; i < len(b.queue); i++ {
		b.addFields(b.message(b.queue[i]), b.queue[i])
	}
	for _, d := range b.queue {
		// An absent value of a map is an empty message, which is not valid if it has required fields.
		if entry := b.message(d); d.IsMapEntry() && isMapEntry(d) && entry.fields[1].message != nil && entry.fields[1].message.required > 0 {
			entry.required, entry.fields[1].required = 1, 0
		}
	}
}

func (b *messageBuilder) addIndexed(list protoreflect.MessageDescriptors, parent []int32) (shown, described []*message) {
	for i := range list.Len() {
		d := list.Get(i)
		m := b.message(d)
		if !d.IsMapEntry() {
			m.indexes = append(slices.Clip(parent), int32(len(shown)))
			m.nested, m.described = b.addIndexed(d.Messages(), m.indexes)
			b.memoryBytes += 8 * len(parent)
		}
		described = append(described, m)
		if !b.hidden[m.name] {
			shown = append(shown, m)
		}
	}
	return shown, described
}

func (b *messageBuilder) message(d protoreflect.MessageDescriptor) *message {
	m := b.messages[string(d.FullName())]
	if m == nil {
		m = &message{name: string(d.FullName()), form: formOf(d)}
		m.inPackage = strings.TrimPrefix(m.name, string(d.ParentFile().Package())+".")
		b.messages[m.name], b.queue = m, append(b.queue, d)
		b.memoryBytes += int(unsafe.Sizeof(*m)) + len(m.name) + 400
	}
	return m
}

func (b *messageBuilder) addFields(m *message, d protoreflect.MessageDescriptor) {
	list := slices.Clone(b.extensions[d.FullName()])
	for i := range d.Fields().Len() {
		list = append(list, d.Fields().Get(i))
	}
	slices.SortFunc(list, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	m.fields, m.byName = make([]field, len(list)), make(map[string]*field, len(list))
	if len(list) > 0 {
		m.byNumber = make([]*field, min(int(list[len(list)-1].Number())+1, 4*len(list)+16))
	}
	for i := 0; i < d.Oneofs().Len() && !d.Oneofs().Get(i).IsSynthetic(); i++ { // synthetic oneofs come last
		m.oneofs = append(m.oneofs, string(d.Oneofs().Get(i).Name()))
	}
	for i, fd := range list {
		f := &m.fields[i]
		*f = b.field(fd)
		f.index = int32(i)
		if o := fd.ContainingOneof(); o != nil && o.Index() < len(m.oneofs) {
			f.oneof = int32(o.Index())
		}
		if fd.Cardinality() == protoreflect.Required {
			f.required = int32(m.required)
			m.required++
		}
		if int(f.number) < len(m.byNumber) {
			m.byNumber[f.number] = f
		}
		m.byName[f.name] = f
		if jsonName := fd.JSONName(); m.byName[jsonName] == nil && !fd.IsExtension() {
			m.byName[jsonName] = f
			b.memoryBytes += len(jsonName) + 48
		}
		b.memoryBytes += int(unsafe.Sizeof(*f)) + len(f.key) + len(f.absent) + 80
	}
	for i := range d.ExtensionRanges().Len() {
		m.extension = append(m.extension, d.ExtensionRanges().Get(i))
	}
	slices.SortFunc(m.extension, func(a, b [2]protowire.Number) int { return cmp.Compare(a[0], b[0]) })
	b.memoryBytes += 16 * len(m.extension)
}

func (b *messageBuilder) field(d protoreflect.FieldDescriptor) field {
	name := string(d.Name())
	if d.IsExtension() {
		name = "[" + string(d.FullName()) + "]"
	}
	f := field{key: `"` + name + `":`, number: d.Number(), oneof: -1, required: -1, kind: d.Kind(), wire: wireTypeOf(d.Kind())}
	f.name = f.key[1 : len(f.key)-2]
	f.repeated, f.packed, f.isMap = d.Cardinality() == protoreflect.Repeated, d.IsPacked(), d.IsMap() && isMapEntry(d.Message())
	if d.Message() != nil {
		f.message = b.message(d.Message())
	}
	if d.Enum() != nil {
		f.enum = b.enum(d.Enum())
	}
	switch {
	case d.IsExtension():
	case f.isMap:
		f.absent = "{}"
	case f.repeated:
		f.absent = "[]"
	case !d.HasPresence():
		f.absent = string(appendScalar(nil, &f, 0, nil))
	}
	return f
}

// isMapEntry checks the fields of an entry, which the compiler has not done if the text declares the entry itself.
func isMapEntry(d protoreflect.MessageDescriptor) bool {
	fields := d.Fields()
	if fields.Len() != 2 || d.ExtensionRanges().Len() > 0 || d.Oneofs().Len() > 0 {
		return false
	}
	key, value := fields.Get(0), fields.Get(1)
	return key.Number() == 1 && value.Number() == 2 && key.Cardinality() == protoreflect.Optional && value.Cardinality() == protoreflect.Optional &&
		!strings.Contains("bytes double enum float group message", key.Kind().String())
}

func (b *messageBuilder) enum(d protoreflect.EnumDescriptor) *enum {
	if e := b.enums[d.FullName()]; e != nil {
		return e
	}
	e := &enum{name: string(d.FullName()), closed: d.IsClosed(), names: map[int32]string{}, numbers: map[string]int32{}}
	e.isNull = e.name == "google.protobuf.NullValue"
	for i := d.Values().Len() - 1; i >= 0; i-- {
		name, number := string(d.Values().Get(i).Name()), int32(d.Values().Get(i).Number())
		e.names[number], e.numbers[name] = name, number
		b.memoryBytes += len(name) + 96
	}
	b.enums[d.FullName()] = e
	b.memoryBytes += len(e.name) + 600
	return e
}

func wireTypeOf(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}
