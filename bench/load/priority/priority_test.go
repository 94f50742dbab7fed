package priority

import (
	"slices"
	"testing"
)

func TestOnlyDeliveryByPriorityPasses(t *testing.T) {
	var sent []int
	for i := range int64(1000) {
		sent = append(sent, Of(i))
	}
	ascending := slices.Sorted(slices.Values(sent))
	strict := slices.Clone(ascending)
	slices.Reverse(strict)
	for name, tc := range map[string]struct {
		received []int
		passes   bool
	}{
		"strict":              {strict, true},
		"a worker is delayed": {slices.Concat(strict[:90], strict[110:150], strict[90:110], strict[150:]), true},
		"as sent":             {sent, false},
		"lowest first":        {ascending, false},
	} {
		var o Order
		for _, p := range tc.received {
			o.Add(p)
		}
		if err := o.Check(); (err == nil) != tc.passes {
			t.Errorf("%s: got the error %v, want passes=%t", name, err, tc.passes)
		}
	}
}
