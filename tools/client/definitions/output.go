package definitions

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

const (
	header      = "# For `millrace apply`. Users, secrets, mirrors and their topics, and the configs of single nodes are not exported.\n"
	noRoom      = "it is among the largest items, and the file has no room for them"
	maxWarnings = 1000
)

// itemNouns has the sections whose items a tenant can create. No such item makes an export fail.
var itemNouns = map[string]string{"topics": "topic", "queues": "queue", "groups": "group", "schemas": "subject"}

type itemKey struct{ section, name string }

func (k itemKey) String() string { return fmt.Sprintf("the %s %.250q", itemNouns[k.section], k.name) }

func compareKeys(a, b itemKey) int {
	return cmp.Or(cmp.Compare(a.section, b.section), cmp.Compare(a.name, b.name))
}

// output is a file that is being exported. It encodes and checks each item by itself, and keeps only the text.
type output struct {
	wanted   []string
	maxBytes int
	sections map[string]*yaml.Node // those of itemNouns end with an empty mapping, which gets the items
	items    map[itemKey][]byte
	bytes    int // of items
	neededBy map[itemKey][]itemKey
	omitted  map[itemKey]bool
	notes    []string
}

func newOutput(wanted []string, maxBytes int) *output {
	return &output{
		wanted: wanted, maxBytes: maxBytes, sections: map[string]*yaml.Node{},
		items: map[itemKey][]byte{}, neededBy: map[itemKey][]itemKey{}, omitted: map[itemKey]bool{},
	}
}

func (o *output) wants(sections ...string) bool {
	return slices.ContainsFunc(sections, func(name string) bool { return slices.Contains(o.wanted, name) })
}

func (o *output) warn(format string, args ...any) {
	if len(o.notes) < maxWarnings {
		o.notes = append(o.notes, "WARNING: "+fmt.Sprintf(format, args...)+".")
	}
}

// add adds an item that cannot be applied without some others.
func (o *output) add(key itemKey, n *yaml.Node, needs ...itemKey) {
	if !o.wants(key.section) {
		return
	}
	for _, needed := range needs {
		o.neededBy[needed] = append(o.neededBy[needed], key)
		if o.omitted[needed] {
			o.omit(key, "it needs "+needed.String())
			return
		}
	}
	path := []string{key.section, key.name}
	if key.section == "schemas" {
		path = slices.Insert(path, 1, "subjects")
	}
	text, err := encode(n, path...)
	if err != nil {
		o.omit(key, err.Error())
		return
	}
	o.items[key] = bytes.SplitAfterN(text, []byte("\n"), len(path))[len(path)-1]
	if o.bytes += len(o.items[key]); o.bytes > o.maxBytes+o.maxBytes/4 {
		o.shrink(o.maxBytes)
	}
}

// omit leaves out an item, and all that need it.
func (o *output) omit(key itemKey, reason string) {
	if o.omitted[key] || !o.wants(key.section) {
		return
	}
	o.warn("the file lacks %s: %.500s", key, reason)
	o.omitted[key] = true
	o.bytes -= len(o.items[key])
	delete(o.items, key)
	for _, other := range o.neededBy[key] {
		o.omit(other, "it needs "+key.String())
	}
}

// shrink omits the largest items, so that those of one tenant do not displace the ordinary ones of others.
func (o *output) shrink(room int) {
	largestFirst := func(a, b itemKey) int { return cmp.Or(len(o.items[b])-len(o.items[a]), compareKeys(a, b)) }
	for _, key := range slices.SortedFunc(maps.Keys(o.items), largestFirst) {
		if o.bytes > room {
			o.omit(key, noRoom)
		}
	}
}

func (o *output) finish() (_ []byte, err error) {
	texts, room := map[string][]byte{}, o.maxBytes-o.maxBytes/16 // the rest is for omittedNode
	for section, n := range o.sections {
		if o.wants(section) && err == nil {
			texts[section], err = encode(n, section)
			room -= len(texts[section])
		}
	}
	o.shrink(room)
	if len(o.omitted) > 0 && err == nil {
		texts["omitted"], err = encode(o.omittedNode(), "omitted")
		o.notes = append(o.notes, fmt.Sprintf("Items left out: %d. The file has them under omitted, so --prune keeps them.", len(o.omitted)))
	}
	if err != nil || room < 0 {
		return nil, fmt.Errorf("this build could not apply the file that it would write: %v", cmp.Or(err, errors.New("it is too large")))
	}
	parts := map[string][][]byte{}
	for _, key := range slices.SortedFunc(maps.Keys(o.items), compareKeys) {
		parts[key.section] = append(parts[key.section], o.items[key])
	}
	all := [][]byte{[]byte(header + "version: 1\n")}
	for _, section := range append(slices.Clip(Sections), "omitted") {
		if len(parts[section]) > 0 {
			texts[section] = append(bytes.TrimSuffix(texts[section], []byte(" {}\n")), '\n')
		}
		all = append(append(all, texts[section]), parts[section]...)
	}
	return slices.Concat(append(all, []byte("end: true\n"))...), nil
}

// omittedNode has the word all for a section of which even the names would take too much room.
func (o *output) omittedNode() *yaml.Node {
	m, names, sizes := newMapping(), map[string][]string{}, map[string]int{}
	for _, key := range slices.SortedFunc(maps.Keys(o.omitted), compareKeys) {
		names[key.section] = append(names[key.section], key.name)
		sizes[key.section] += len(strconv.QuoteToASCII(key.name)) + len("!!binary , ")
	}
	for _, section := range sorted(names) {
		if sizes[section] > o.maxBytes/128 {
			m.add(section, textNode("all"))
		} else {
			m.add(section, listNode(names[section]))
		}
	}
	return m.Node
}

// encode returns a file that has only n, under some nested keys. It fails unless Parse accepts that file.
func encode(n *yaml.Node, path ...string) ([]byte, error) {
	for _, key := range slices.Backward(path) {
		m := newMapping()
		m.add(key, n)
		n = m.Node
	}
	var out strings.Builder
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	if err := cmp.Or(encoder.Encode(n), encoder.Close()); err != nil {
		return nil, err
	}
	text := escapeHidden(out.String())
	_, err := Parse(path[0], bytes.NewReader(text))
	return text, err
}

// escapeHidden escapes the characters that the library leaves, although they can hide or reorder text. textNode has put them
// between double quotes.
func escapeHidden(text string) (out []byte) {
	for _, r := range text {
		if r == '\n' || r == '\t' || unicode.IsGraphic(r) {
			out = utf8.AppendRune(out, r)
		} else {
			out = fmt.Appendf(out, `\U%08X`, r)
		}
	}
	return out
}
