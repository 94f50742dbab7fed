package jsonschema

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"millrace/broker/base/config/pattern"
	"millrace/broker/feature/schema"
)

const (
	nodeSteps  = 8
	valueBytes = 16
	// maxNesting bounds the stack: the subschemas that are being applied at one time. Exceeding it uses up the budget.
	maxNesting = 20 * schema.MaxDepth
)

// validator applies nodes to values. It stops at the first failure, and builds no message until one is asked for.
type validator struct {
	budget  schema.Budget
	memory  memory
	finder  pattern.Finder
	failure failure // why the last check returned false
	// undecided says that the result is not known, because of the failure. Like a used-up budget, it ends the run.
	undecided bool
	// detached says that the run begins inside a schema, so that dynamic references cannot be resolved.
	detached bool
	nesting  int
	scope    []*resource // those with dynamic anchors that are being applied, outermost first
}

type failure struct {
	at      value
	missing string // a property that at lacks
	// format may refer to text as %[1]s and to count as %[2]d.
	format string
	text   string
	count  int
	types  kinds   // the wanted ones, if at has another
	enum   []value // the allowed values, if at is not among them
}

func (f *failure) field() string {
	return strings.Clone(joinPath(f.at.field(), clip(f.missing, maxQuotedBytes)))
}

func (f *failure) message() string {
	if f.types == 0 && len(f.enum) > 0 {
		return describe(f.at) + " " + f.rule()
	}
	return f.rule()
}

// rule is message without the value.
func (f *failure) rule() string {
	switch {
	case f.types != 0:
		return fmt.Sprintf("expected %v, found %v", f.types, f.at.kind())
	case len(f.enum) > 0:
		return "is not one of the allowed values: " + describeFirst(f.enum)
	case strings.Contains(f.format, "%"):
		return fmt.Sprintf(f.format, clip(f.text, maxQuotedBytes), f.count)
	}
	return f.format
}

// describe returns a short text for a value of any size.
func describe(x value) string {
	switch x.kind() {
	case arrayKind, objectKind:
		return "an " + x.kind().String()
	case stringKind:
		return strconv.Quote(clip(x.scalar(), maxQuotedBytes))
	}
	return clip(x.scalar(), maxQuotedBytes)
}

func describeFirst(values []value) string {
	const shown = 5
	var texts []string
	for _, x := range values[:min(len(values), shown)] {
		texts = append(texts, describe(x))
	}
	if len(values) > shown {
		texts = append(texts, fmt.Sprintf("and %d more", len(values)-shown))
	}
	return strings.Join(texts, ", ")
}

// marks says which items or sorted properties of a value have been evaluated. It is nil if no keyword needs to know.
type marks []bool

func (m marks) set(i int) {
	if m != nil {
		m[i] = true
	}
}

// run reports whether x fits n. The result is false if v.stopped.
func (v *validator) run(n *node, x value) bool {
	v.undecided = false
	return v.check(n, x, nil) && !v.stopped()
}

func (v *validator) stopped() bool { return v.undecided || v.budget.Steps < 0 }

func (v *validator) fail(f failure) bool {
	if !v.undecided {
		v.failure = f
	}
	return false
}

func (v *validator) giveUp(f failure) bool {
	v.fail(f)
	v.undecided = true
	return false
}

// check reports whether x fits n. After a failure, m is not valid.
func (v *validator) check(n *node, x value, m marks) bool {
	if v.nesting == maxNesting {
		v.budget.Steps = -1
	}
	switch {
	case !v.budget.Spend(nodeSteps) || v.undecided:
		return false
	case n.kinds == 0:
		return v.fail(failure{at: x, format: "is not allowed"})
	case n.kinds&x.kind() == 0:
		return v.fail(failure{at: x, types: n.kinds})
	case n.enum != nil && !x.isAmong(n.enum, &v.budget):
		return v.fail(failure{at: x, format: "is not allowed", enum: n.enum})
	}
	entered := n.resource != nil && n.resource.dynamicAnchors != nil
	if entered {
		v.scope = append(v.scope, n.resource)
	}
	v.nesting++
	var ok bool
	switch {
	case x.kind() == objectKind && n.unevaluatedProperties != nil:
		ok = v.checkWithUnevaluated(n, n.unevaluatedProperties, x, m)
	case x.kind() == arrayKind && n.unevaluatedItems != nil:
		ok = v.checkWithUnevaluated(n, n.unevaluatedItems, x, m)
	default:
		ok = v.checkContent(n, x, m) && v.checkApplicators(n, x, m)
	}
	v.nesting--
	if entered {
		v.scope = slices.Delete(v.scope, len(v.scope)-1, len(v.scope))
	}
	return ok
}

func (v *validator) checkContent(n *node, x value, m marks) bool {
	switch x.kind() {
	case integerKind, fractionKind:
		return n.bounds == nil && n.multipleOf == nil || v.checkNumber(n, x)
	case stringKind:
		return v.checkString(n, x)
	case arrayKind:
		return v.checkSize(x, x.size(), n.sizes[arraySize], "items") && v.checkItems(n, x, m) && v.checkContains(n, x, m) && v.checkUnique(n, x)
	case objectKind:
		return v.checkSize(x, x.size(), n.sizes[objectSize], "properties") && v.checkProperties(n, x, m) && v.checkRequired(n.required, x) &&
			v.checkDependencies(n, x, m)
	}
	return true
}

func (v *validator) checkNumber(n *node, x value) bool {
	if !v.budget.Spend(10 + 3*x.size()) {
		return false
	}
	parsed := parseNumber(x.scalar())
	for _, b := range n.bounds {
		if !b.allows(parsed) {
			return v.fail(failure{at: x, format: b.requirement(), text: b.limit.text})
		}
	}
	if n.multipleOf != nil && v.budget.Spend(100+2*x.size()) && !parsed.isMultipleOf(*n.multipleOf) {
		return v.fail(failure{at: x, format: "must be a multiple of %[1]s", text: n.multipleOf.text})
	}
	return true
}

func (v *validator) checkSize(x value, size int, limits span, unit string) bool {
	switch {
	case size < limits.min:
		return v.fail(failure{at: x, format: "must have at least %[2]d %[1]s", text: unit, count: limits.min})
	case size > limits.max:
		return v.fail(failure{at: x, format: "must have at most %[2]d %[1]s", text: unit, count: limits.max})
	}
	return true
}

func (v *validator) checkString(n *node, x value) bool {
	if limits := n.sizes[stringSize]; limits.min*utf8.UTFMax > x.size() || limits.max < x.size() {
		if !v.budget.Spend(x.size()/2) || !v.checkSize(x, utf8.RuneCountInString(x.scalar()), limits, "characters") {
			return false
		}
	}
	return n.pattern == nil || v.matches(n.pattern, x) || v.fail(failure{at: x, format: "does not match the pattern %[1]s", text: n.pattern.text})
}

const unsupportedPattern = "cannot be checked, because Millrace cannot evaluate the schema's pattern %[1]s: it is too large, or needs more than " +
	"RE2, such as an inner lookahead, a lookbehind or a back-reference; change the pattern, or validate only the schema ID"

// matches reports whether the string x matches e.
func (v *validator) matches(e *expression, x value) bool {
	if e.unsupported {
		return v.giveUp(failure{at: x, format: unsupportedPattern, text: e.text})
	}
	return v.find(e, x.scalar())
}

// find takes an expression that is supported.
func (v *validator) find(e *expression, text string) bool {
	const stepsPerInstruction = 3
	for _, test := range e.tests {
		found, steps := v.finder.Find(test.pattern, text, v.budget.Steps/stepsPerInstruction)
		if !v.budget.Spend(4+stepsPerInstruction*steps) || (found && test.allowsLength(text)) != test.want {
			return false
		}
	}
	return true
}

func (v *validator) checkItems(n *node, x value, m marks) bool {
	for i, item := range x.items {
		rule := n.item(i)
		if rule == nil {
			break
		}
		if !v.check(rule, item, nil) {
			return false
		}
		m.set(i)
	}
	return true
}

func (v *validator) checkContains(n *node, x value, m marks) bool {
	if n.contains == nil {
		return true
	}
	count := 0
	for i, item := range x.items {
		if v.check(n.contains, item, nil) {
			count++
			if n.containsMarks {
				m.set(i)
			}
		} else if v.stopped() {
			return false
		}
	}
	return v.checkSize(x, count, n.containsCount, "items that fit the schema of contains")
}

func (v *validator) checkUnique(n *node, x value) bool {
	if !n.uniqueItems || x.size() < 2 {
		return true
	}
	if !v.reserve(valueBytes * x.size()) {
		return false
	}
	defer v.free(valueBytes * x.size())
	items := x.sortedItems(&v.budget)
	for i := 1; i < len(items); i++ {
		if compare(items[i-1], items[i], &v.budget) == 0 {
			later := value{x.document, max(items[i-1].index, items[i].index)}
			return v.fail(failure{at: later, format: "equals an earlier item, but the items must be unique"})
		}
	}
	return true
}

func (v *validator) checkProperties(n *node, x value, m marks) bool {
	if n.properties == nil && n.patterns == nil && n.additional == nil && n.propertyNames == nil {
		return true
	}
	for i := range x.size() {
		key := x.key(i)
		if !v.budget.Spend(2+searchSteps(key.scalar(), len(n.properties))) || v.undecided {
			return false
		}
		if n.propertyNames != nil && !v.check(n.propertyNames, key, nil) {
			return v.fail(failure{at: key, format: "has a name that propertyNames does not allow"})
		}
		rule := n.property(key.scalar())
		matched := false
		for _, p := range n.patterns {
			applies := v.matches(p.pattern, key)
			if v.stopped() || applies && !v.check(p.schema, key.following(), nil) {
				return false
			}
			matched = matched || applies
		}
		if rule == nil && !matched {
			rule = n.additional
		}
		if rule != nil && !v.check(rule, key.following(), nil) {
			return false
		}
		if rule != nil || matched {
			m.set(i)
		}
	}
	return true
}

func (v *validator) has(x value, name string) bool {
	if !v.budget.Spend(2 + searchSteps(name, x.size())) {
		return false
	}
	_, found := x.get(name)
	return found
}

func (v *validator) checkRequired(names []string, x value) bool {
	for _, name := range names {
		if !v.has(x, name) {
			return v.fail(failure{at: x, missing: name, format: "is required"})
		}
	}
	return true
}

func (v *validator) checkDependencies(n *node, x value, m marks) bool {
	for _, d := range n.dependencies {
		if v.has(x, d.name) && (!v.checkRequired(d.required, x) || d.schema != nil && !v.check(d.schema, x, m)) || v.stopped() {
			return false
		}
	}
	return true
}

func (v *validator) checkApplicators(n *node, x value, m marks) bool {
	for _, part := range n.allOf {
		if !v.check(part, x, m) {
			return false
		}
	}
	switch {
	case n.dynamic != nil && !v.checkDynamic(n.dynamic, x, m):
		return false
	case n.anyOf != nil && v.countFits(n.anyOf, x, m, m == nil) == 0:
		return false
	case n.not != nil && v.check(n.not, x, nil):
		return v.fail(failure{at: x, format: "fits the schema of not"})
	}
	if n.oneOf != nil {
		if fits := v.countFits(n.oneOf, x, m, false); fits != 1 {
			return fits > 1 && v.fail(failure{at: x, format: "fits %[2]d alternatives of oneOf instead of one", count: fits})
		}
	}
	if n.condition == nil {
		return true
	}
	branch := n.otherwise
	if v.try(n.condition, x, m) {
		branch = n.then
	}
	return branch == nil || v.check(branch, x, m)
}

// try is check, but it changes m only if x fits.
func (v *validator) try(n *node, x value, m marks) bool {
	if m == nil {
		return v.check(n, x, nil)
	}
	if !v.budget.Spend(8+len(m)) || !v.reserve(len(m)) {
		return false
	}
	defer v.free(len(m))
	own := slices.Clone(m)
	ok := v.check(n, x, own)
	if ok {
		copy(m, own)
	}
	return ok
}

// countFits returns how many alternatives x fits. If there is none, and only one is for x's type, the failure is that of this one.
func (v *validator) countFits(alternatives []*node, x value, m marks, oneSuffices bool) (fits int) {
	nearest, candidates := failure{at: x}, 0
	var types kinds
	for _, n := range alternatives {
		switch {
		case v.try(n, x, m):
			fits++
		case v.failure.at == x && v.failure.types != 0:
			types |= v.failure.types
		default:
			nearest, candidates = v.failure, candidates+1
		}
		if fits > 0 && oneSuffices || v.stopped() {
			return fits
		}
	}
	switch {
	case fits > 0:
	case candidates == 0:
		v.fail(failure{at: x, types: types})
	case candidates == 1:
		v.fail(nearest)
	default:
		v.fail(failure{at: x, format: "fits none of the %[2]d alternatives", count: len(alternatives)})
	}
	return fits
}

func (v *validator) checkDynamic(ref *dynamicReference, x value, m marks) bool {
	if v.detached {
		return v.giveUp(failure{at: x, format: "depends on a dynamic reference"})
	}
	for _, r := range v.scope {
		if !v.budget.Spend(4 + len(ref.anchor)/16) {
			return false
		}
		if n := r.dynamicAnchors[ref.anchor]; n != nil {
			return v.check(n, x, m)
		}
	}
	return v.check(ref.fallback, x, m)
}

// checkWithUnevaluated applies n to an array or an object, and then rest to what n has not evaluated.
func (v *validator) checkWithUnevaluated(n, rest *node, x value, outer marks) bool {
	if !v.budget.Spend(8+2*x.size()) || !v.reserve(x.size()) {
		return false
	}
	defer v.free(x.size())
	m := make(marks, x.size())
	if !v.checkContent(n, x, m) || !v.checkApplicators(n, x, m) {
		return false
	}
	for i, member := 0, x.first(); i < len(m); i, member = i+1, member.following() {
		if x.kind() == objectKind {
			member = x.key(i).following()
		}
		if !m[i] && !v.check(rest, member, nil) {
			return false
		}
		outer.set(i)
	}
	return true
}
