package protobuf

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"millrace/broker/feature/schema"
)

// compiler compiles one schema. It calls the stages of protocompile itself, because protocompile.Compiler starts goroutines, loads
// files when the program starts, and has no place for limits between the stages.
type compiler struct {
	rootPath    string
	texts       map[string]string                      // of the references, by path
	imports     map[string]*imported                   // by path; nil while the file is being compiled
	symbols     linker.Symbols                         // of imports
	longestList int                                    // of fields, enum values or extension ranges, in any file
	explicit    map[*descriptorpb.DescriptorProto]bool // the map entries that a text declares as messages
	writtenOut  map[*descriptorpb.DescriptorProto]bool // those that a printer has declared so
	budget      schema.Budget
}

type imported struct {
	file    linker.File
	search  searchCost
	missing bool // there is no such reference, and the file is empty
}

func newCompiler(imports []schema.Import) *compiler {
	c := &compiler{rootPath: "default", texts: map[string]string{}, imports: map[string]*imported{}, budget: schema.Budget{Steps: parseSteps}}
	c.explicit, c.writtenOut = map[*descriptorpb.DescriptorProto]bool{}, map[*descriptorpb.DescriptorProto]bool{}
	for _, i := range imports {
		c.texts[i.Name] = i.Text
	}
	for c.texts[c.rootPath] != "" {
		c.rootPath += "_"
	}
	return c
}

// compileRoot returns the canonical text of a schema, and the result of compiling that text.
func (c *compiler) compileRoot(input string) (linker.Result, string, error) {
	if strings.TrimSpace(input) == "" {
		return nil, "", invalid("the schema is empty")
	}
	root, err := c.compileEither(c.rootPath, input)
	if err != nil {
		return nil, "", err
	}
	text, err := c.print(root, false)
	if err != nil || text == input {
		return root, text, err
	}
	// A registry stores the text, so a text that could not be loaded again must be refused now.
	again, _, err := c.compileText(c.rootPath, text)
	if err != nil {
		return nil, "", withoutPosition(err)
	}
	textAgain, err := c.print(again, false)
	if err == nil && (textAgain != text || !sameIndexes(root.FileDescriptorProto().MessageType, again.FileDescriptorProto().MessageType)) {
		err = invalid("the schema has no stable form as .proto text")
	}
	return again, text, err
}

// compileEither compiles a text or a descriptor. It adds a file other than the root to the imports.
func (c *compiler) compileEither(path, input string) (file linker.Result, err error) {
	var search searchCost
	if raw, isDescriptor := decodeBase64(input); isDescriptor {
		file, search, err = c.compileDescriptor(path, raw)
	} else {
		file, search, err = c.compileText(path, input)
	}
	if err == nil && path != c.rootPath {
		c.imports[path] = &imported{file: file, search: search}
	}
	return file, err
}

func (c *compiler) compileText(path, text string) (linker.Result, searchCost, error) {
	s, err := scan(text)
	if err != nil {
		return nil, searchCost{}, err
	}
	if !c.budget.Spend(stepsPerToken*s.tokens + len(text)) {
		return nil, searchCost{}, errTooComplex
	}
	file, search, err := c.compileSource(path, s)
	if err == nil {
		return file, search, nil
	}
	if placed, ok := errors.AsType[reporter.ErrorWithPos](err); ok && placed.GetPosition().Line > 0 && placed.GetPosition().Filename == path {
		return nil, search, s.place(s.withoutBreaks(placed.GetPosition().Offset), invalid("%v", placed.Unwrap()))
	}
	return nil, search, invalid("%v", err)
}

// compileSource also returns the cost of a search through the file for one that imports it.
func (c *compiler) compileSource(path string, s *source) (file linker.Result, public searchCost, err error) {
	handler := reporter.NewHandler(nil) // stops at the first error
	tree, err := parser.Parse(path, strings.NewReader(s.withBreaks()), handler)
	if err != nil {
		return nil, public, err
	}
	entries := removeMapEntryOptions(tree)
	unlinked, err := c.describe(tree, s.tokens)
	if err != nil {
		return nil, public, err
	}
	count := takeCensus(unlinked.FileDescriptorProto())
	if count.longName != "" {
		return nil, public, invalid("the full name of %s has more than %d characters", count.longName, maxFullNameBytes)
	}
	public = searchCost{byName: 10, byNumber: 4 * count.types}
	all := public
	var files linker.Files
	var missing error
	for _, declaration := range tree.Decls {
		if node, ok := declaration.(*ast.ImportNode); ok {
			i, err := c.load(node.Name.AsString())
			if err != nil {
				return nil, public, reporter.Error(tree.NodeInfo(node.Name), importError(node.Name.AsString(), err))
			}
			if i.missing && missing == nil {
				missing = reporter.Error(tree.NodeInfo(node.Name), importError(node.Name.AsString(), errNoReference))
			}
			files = append(files, i.file)
			all.add(i.search, len(files))
			public.byName += 2
			if node.Public != nil {
				public.add(i.search, len(files))
			}
		}
	}
	c.longestList = max(c.longestList, count.longestList)
	steps := count.linkSteps(all, c.longestList)
	if path == c.rootPath && missing == nil { // the options of imports have no effect on the text
		if !c.budget.Spend(steps) {
			return nil, public, errTooComplex
		}
		if file, err = linkStrictly(unlinked, files); err != nil {
			if unlinked, err = c.describe(tree, s.tokens); err != nil { // linking has changed it
				return nil, public, err
			}
			file = nil
		}
	}
	if file == nil {
		if !c.budget.Spend(steps) {
			return nil, public, errTooComplex
		}
		if file, err = c.linkLeniently(unlinked, files); missing != nil && (err != nil || count.extensions == 0) {
			return nil, public, missing
		}
		if err != nil {
			return nil, public, err
		}
	}
	c.restoreMapEntryOptions(file, file.FileDescriptorProto().MessageType, entries)
	if isEdition(file) { // features decide the wire format; the other checks of this stage do not
		if err = file.ValidateOptions(handler, &linker.Symbols{}); err != nil {
			return nil, public, err
		}
	}
	file.RemoveAST()
	return file, public, nil
}

// importError names only the import at fault, and not the chain that leads to it.
func importError(path string, err error) error {
	if syntax, ok := errors.AsType[*schema.SyntaxError](err); ok && strings.HasPrefix(syntax.Message, `import "`) {
		return withoutPosition(err)
	}
	return invalid("import %.200q: %v", path, err)
}

// load returns an import, which it compiles on first use.
func (c *compiler) load(path string) (*imported, error) {
	i, seen := c.imports[path]
	switch {
	case i != nil:
		return i, nil
	case seen || path == c.rootPath:
		return nil, invalid("the file imports itself, directly or indirectly")
	}
	c.imports[path] = nil
	if standard := standardFile(path); standard != nil {
		return c.loadStandard(standard)
	}
	text, ok := c.texts[path]
	if !ok {
		builtin, err := builtinTexts.ReadFile("builtin/" + path)
		if err != nil {
			return c.loadMissing(path)
		}
		text = string(builtin)
	}
	_, err := c.compileEither(path, text)
	return c.imports[path], err
}

var errNoReference = invalid("the schema has no reference with this name")

// loadMissing returns an empty file, which suffices if the import only declares options.
func (c *compiler) loadMissing(path string) (*imported, error) {
	if len(c.imports) > 2*schema.MaxImports {
		return nil, errNoReference
	}
	if _, err := c.compileEither(path, `syntax = "proto3";`); err != nil {
		return nil, err
	}
	c.imports[path].missing = true
	return c.imports[path], nil
}

func (c *compiler) loadStandard(standard protoreflect.FileDescriptor) (*imported, error) {
	var files linker.Files
	for n := range standard.Imports().Len() {
		i, err := c.load(standard.Imports().Get(n).Path())
		if err != nil {
			return nil, err
		}
		files = append(files, i.file)
	}
	file, err := linker.NewFile(standard, files)
	i := &imported{file: file, search: searchCost{byName: 10, byNumber: 8 * standard.Messages().Len()}}
	c.imports[standard.Path()] = i
	return i, err
}

// withImports returns the root, and then all direct and indirect imports.
func (c *compiler) withImports(root linker.File) []linker.File {
	files := []linker.File{root}
	for _, path := range slices.Sorted(maps.Keys(c.imports)) {
		files = append(files, c.imports[path].file)
	}
	return files
}
