package content

import (
	"fmt"
	"strings"

	"millrace/broker/feature/queue/selector"
)

// HeaderHint explains why a selector that names a header may have matched nothing. It is empty for any other selector, and for nil.
func HeaderHint(where *selector.Selector) string {
	names := where.Headers()
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("The filter takes %.60q for the name of a header. Write a field as value.NAME, and a text in single quotes.", names[0])
}

// LacksSchema returns the part that a broker's message for INVALID_RECORD names, if the reason is that it is not encoded with a schema.
func LacksSchema(message string) (_ Part, ok bool) {
	for _, p := range Parts {
		if strings.Contains(message, "the "+p.String()+" of record") && strings.Contains(message, "has no schema ID") {
			return p, true
		}
	}
	return 0, false
}
