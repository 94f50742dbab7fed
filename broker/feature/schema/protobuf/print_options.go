package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"millrace/broker/feature/schema"
)

const uninterpretedOption = 999 // the field of every options message that only a parser uses

func extensionTypes(files []linker.File) *protoregistry.Types {
	types := &protoregistry.Types{}
	eachDescriptor(files, func(d protoreflect.Descriptor) {
		if f, ok := d.(protoreflect.FieldDescriptor); ok && f.IsExtension() {
			_ = types.RegisterExtension(dynamicpb.NewExtensionType(f)) // the linker has refused conflicts
		}
	})
	return types
}

func (p *printer) optionLines(scope string, options anyOptions) {
	for _, option := range p.options(scope, options) {
		p.line("option %s;", option)
	}
}

func inBrackets(options []string) string {
	if len(options) == 0 {
		return ""
	}
	return " [" + strings.Join(options, ", ") + "]"
}

// options returns "name = value" for each option, in the order of their numbers, and then for the uninterpreted ones of a text.
func (p *printer) options(scope string, options anyOptions) (list []string) {
	m := options.ProtoReflect()
	if !m.IsValid() || p.err != nil {
		return nil
	}
	if p.extensions != nil {
		m = p.withExtensions(m)
	}
	size := 0
	p.eachValue(m, func(f protoreflect.FieldDescriptor, v protoreflect.Value) {
		if f.Number() == uninterpretedOption {
			return
		}
		name := string(f.Name())
		if f.IsExtension() {
			name = "(" + p.fullName(scope, string(f.FullName())) + ")"
		}
		option := p.appendValue([]byte(name+" = "), f, v)
		list, size = append(list, string(option)), size+len(option)
		p.checkSize(size)
	})
	if p.fromDescriptor() {
		return list
	}
	key := func(o *descriptorpb.UninterpretedOption) string {
		return fmt.Sprint(mayNameExtension(o), optionName(o)) // linkLeniently puts those last
	}
	for _, o := range ordered(p, options.GetUninterpretedOption(), key) {
		list = append(list, optionName(o)+" = "+optionValue(o))
	}
	return list
}

func optionName(o *descriptorpb.UninterpretedOption) string {
	parts := make([]string, len(o.Name))
	for i, part := range o.Name {
		parts[i] = part.GetNamePart()
		if part.GetIsExtension() {
			parts[i] = "(" + parts[i] + ")"
		}
	}
	return strings.Join(parts, ".")
}

func optionValue(o *descriptorpb.UninterpretedOption) string {
	switch {
	case o.IdentifierValue != nil:
		return o.GetIdentifierValue()
	case o.PositiveIntValue != nil:
		return strconv.FormatUint(o.GetPositiveIntValue(), 10)
	case o.NegativeIntValue != nil:
		return fmt.Sprintf("-%d", uint64(-o.GetNegativeIntValue()))
	case o.DoubleValue != nil:
		text := floatLiteral(o.GetDoubleValue(), 64)
		if !strings.ContainsAny(text, ".en") {
			text += ".0"
		}
		return text
	case o.AggregateValue != nil:
		return "{" + joinTokens(o.GetAggregateValue()) + "}"
	}
	return quote(string(o.StringValue))
}

// joinTokens removes the unusual ones of the spaces that the parser puts between all tokens.
func joinTokens(text string) string {
	var out []byte
	for start, spaced := 0, false; start < len(text); {
		end := indexFrom(text, start, " ")
		if c := text[start]; c == '"' || c == '\'' {
			end = min(endOfString(text, start+1, c), len(text))
		}
		token := text[start:end]
		if spaced && (len(token) != 1 || !strings.Contains("}]>:,;./", token)) {
			out = append(out, ' ')
		}
		out, start, spaced = append(out, token...), end+1, len(token) != 1 || !strings.Contains("{[<-./", token)
	}
	return string(out)
}

// withExtensions returns a copy of the options in which custom options are known fields. If one cannot be read, they stay unknown.
func (p *printer) withExtensions(m protoreflect.Message) protoreflect.Message {
	raw, err := proto.MarshalOptions{AllowPartial: true}.Marshal(m.Interface())
	known := m.New()
	if !p.compiler.budget.Spend(len(raw) * (20 + p.compiler.longestList/16)) {
		p.fail(errTooComplex)
		return m
	}
	if err == nil {
		err = proto.UnmarshalOptions{AllowPartial: true, Resolver: p.extensions, RecursionLimit: schema.MaxDepth}.Unmarshal(raw, known.Interface())
	}
	if err != nil {
		return m
	}
	return known
}

// eachValue visits the fields that are set, in the order of their numbers, and a list once for each element.
func (p *printer) eachValue(m protoreflect.Message, visit func(protoreflect.FieldDescriptor, protoreflect.Value)) {
	p.droppedOptions = p.droppedOptions || len(m.GetUnknown()) > 0
	var fields []protoreflect.FieldDescriptor
	for f := range m.Range {
		fields = append(fields, f)
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	for _, f := range fields {
		for _, v := range elementsOf(f, m.Get(f)) {
			if p.err == nil {
				visit(f, v)
			}
		}
	}
}

// elementsOf returns the elements of a list, the entries of a map in the order of their keys, or else the one value.
func elementsOf(f protoreflect.FieldDescriptor, v protoreflect.Value) (elements []protoreflect.Value) {
	switch {
	case f.IsList():
		for i := range v.List().Len() {
			elements = append(elements, v.List().Get(i))
		}
	case f.IsMap():
		var keys []protoreflect.MapKey
		for key := range v.Map().Range {
			keys = append(keys, key)
		}
		slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return cmp.Compare(a.String(), b.String()) })
		for _, key := range keys {
			entry := dynamicpb.NewMessage(f.Message())
			entry.Set(f.MapKey(), key.Value())
			entry.Set(f.MapValue(), v.Map().Get(key))
			elements = append(elements, protoreflect.ValueOfMessage(entry))
		}
	default:
		elements = append(elements, v)
	}
	return elements
}

// appendValue appends one value in the text format. The library's own writer varies its white space on purpose.
func (p *printer) appendValue(out []byte, f protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		out = append(out, '{')
		separator := ""
		p.eachValue(v.Message(), func(f protoreflect.FieldDescriptor, v protoreflect.Value) {
			name := f.TextName()
			if f.IsExtension() {
				name = "[" + string(f.FullName()) + "]"
			}
			out = p.appendValue(fmt.Appendf(out, "%s%s: ", separator, name), f, v)
			separator = ", "
			p.checkSize(len(out))
		})
		return append(out, '}')
	case protoreflect.StringKind:
		return append(out, quote(v.String())...)
	case protoreflect.BytesKind:
		return append(out, quote(string(v.Bytes()))...)
	case protoreflect.FloatKind:
		return append(out, floatLiteral(v.Float(), 32)...)
	case protoreflect.DoubleKind:
		return append(out, floatLiteral(v.Float(), 64)...)
	case protoreflect.EnumKind:
		if !p.compiler.budget.Spend(f.Enum().Values().Len()) {
			p.fail(errTooComplex)
		}
		if value := f.Enum().Values().ByNumber(v.Enum()); value != nil {
			return append(out, value.Name()...)
		}
	}
	return append(out, v.String()...)
}

func floatLiteral(v float64, bits int) string {
	if v == 0 && math.Signbit(v) {
		return "-0.0"
	}
	return strings.ToLower(strings.TrimPrefix(strconv.FormatFloat(v, 'g', -1, bits), "+"))
}

// quote returns a string literal. The result does not depend on the version of Unicode, because it is stored.
func quote(s string) string {
	out := []byte{'"'}
	for len(s) > 0 {
		r, n := utf8.DecodeRuneInString(s)
		switch {
		case r == '"' || r == '\\':
			out = append(out, '\\', s[0])
		case r == '\n':
			out = append(out, `\n`...)
		case r == utf8.RuneError || unicode.IsControl(r):
			out, n = fmt.Appendf(out, `\%03o`, s[0]), 1
		default:
			out = append(out, s[:n]...)
		}
		s = s[n:]
	}
	return string(append(out, '"'))
}
