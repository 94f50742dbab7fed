package protobuf

import (
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// keywords have a meaning of their own where a type name can stand.
const keywords = " bool bytes double enum extend extensions fixed32 fixed64 float group int32 int64 map message oneof option optional repeated " +
	"required reserved sfixed32 sfixed64 sint32 sint64 stream string uint32 uint64 "

// eachDescriptor visits everything that the files declare.
func eachDescriptor(files []linker.File, visit func(protoreflect.Descriptor)) {
	for _, f := range files {
		_ = walk.Descriptors(f, func(d protoreflect.Descriptor) error { // returns only the errors of this function
			visit(d)
			return nil
		})
	}
}

func declaredNames(files []linker.File) map[string]bool {
	names := map[string]bool{}
	for _, f := range files {
		for name := f.Package(); name != ""; name = name.Parent() {
			names[string(name)] = true
		}
	}
	eachDescriptor(files, func(d protoreflect.Descriptor) { names[string(d.FullName())] = true })
	return names
}

func join(scope, name string) string {
	if scope == "" {
		return name
	}
	return scope + "." + name
}

func parentOf(name string) string { return string(protoreflect.FullName(name).Parent()) }

// name returns an identifier. Anything else could change the meaning of the text around it.
func (p *printer) name(name string) string {
	if !protoreflect.Name(name).IsValid() {
		p.fail(invalid("%.255q is not a valid name", name))
	}
	return name
}

func (p *printer) dottedName(name string) string {
	if !protoreflect.FullName(strings.TrimPrefix(name, ".")).IsValid() {
		p.fail(invalid("%.255q is not a valid name", name))
	}
	return name
}

// typeName returns a short name that means the type in the scope. A type of another package keeps its package.
func (p *printer) typeName(scope, name string) string {
	if p.declared == nil {
		return p.dottedName(name)
	}
	for outer := scope; len(outer) >= len(p.packageName) && outer != ""; outer = parentOf(outer) {
		if rest, ok := strings.CutPrefix(name[1:], outer+"."); ok {
			if p.isVisible(scope, outer, rest) {
				return rest
			}
			break
		}
	}
	return p.fullName(scope, name[1:])
}

// fullName returns a full name, with a leading dot only if it needs one.
func (p *printer) fullName(scope, name string) string {
	if p.declared != nil && p.isVisible(scope, "", name) {
		return name
	}
	return "." + name
}

// isVisible reports whether a name that is relative to outer means the same in scope, which is inside outer.
func (p *printer) isVisible(scope, outer, name string) bool {
	first, _, _ := strings.Cut(name, ".")
	for ; len(scope) > len(outer); scope = parentOf(scope) {
		if p.declared[scope+"."+first] {
			return false
		}
	}
	return !strings.Contains(keywords, " "+first+" ")
}

// camelCase returns the default JSON name of a field.
func camelCase(name string) string {
	out := make([]byte, 0, len(name))
	for i, c := range []byte(name) {
		if i > 0 && name[i-1] == '_' && 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		if c != '_' {
			out = append(out, c)
		}
	}
	return string(out)
}
