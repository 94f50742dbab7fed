package api

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The description is read by its indentation. `make test SUITE=http-api` checks that it is valid, and the responses against it.
func TestRoutesAndDescriptionAgree(t *testing.T) {
	paths, components, _ := strings.Cut(string(description), "\ncomponents:\n")
	inQuery := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^    (\w+): \{name: (\w+), in: query`).FindAllStringSubmatch(components, -1) {
		inQuery[m[1]] = m[2]
	}
	described := map[string][]string{}
	var path, operation string
	lines := regexp.MustCompile(`(?m)^(?:  (/\S+):|    (get|put|post|delete|patch):|        - \$ref: "#/components/parameters/(\w+)")$`)
	for _, m := range lines.FindAllStringSubmatch(paths, -1) {
		switch {
		case m[1] != "":
			path = m[1]
		case m[2] != "":
			operation = strings.ToUpper(m[2]) + " " + path
			described[operation] = nil
		default:
			described[operation] = append(described[operation], inQuery[m[3]])
		}
	}
	for _, r := range routes {
		operation := r.method + " " + r.path
		parameters, ok := described[operation]
		slices.Sort(parameters)
		if !ok || !slices.Equal(parameters, slices.Sorted(strings.FieldsSeq(r.parameters))) {
			t.Errorf("%s has the parameters %q; described: %t, with %q", operation, r.parameters, ok, parameters)
		}
		delete(described, operation)
	}
	for operation := range described {
		t.Errorf("%s is described and has no route", operation)
	}
}
