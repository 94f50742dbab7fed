package avro

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"millrace/broker/feature/schema"
)

// failure is why a walk over a value has stopped. Its path grows while the walk returns, so a valid value pays nothing for it.
// All methods but err return false, for the walk to return.
type failure struct {
	message string
	path    []string // the innermost part first
}

func (f *failure) fail(format string, args ...any) bool {
	*f = failure{message: fmt.Sprintf(format, args...)}
	return false
}

func (f *failure) tooDeep() bool {
	return f.fail("values are nested more than %d deep", schema.MaxDepth)
}

func (f *failure) inField(name string) bool {
	f.path = append(f.path, clip(name), ".")
	return false
}

func (f *failure) inItem(index int) bool {
	f.path = append(f.path, "["+strconv.Itoa(index)+"]")
	return false
}

func (f *failure) inEntry(key string) bool {
	f.path = append(f.path, "["+strconv.Quote(clip(key))+"]")
	return false
}

// err returns the error of a walk that has failed, or has used up its budget.
func (f *failure) err(b *schema.Budget) error {
	if b.Steps < 0 {
		return schema.ErrTooCostly
	}
	slices.Reverse(f.path)
	return &schema.DataError{Field: clip(strings.TrimPrefix(strings.Join(f.path, ""), ".")), Message: f.message}
}
