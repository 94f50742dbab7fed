package coll

import (
	"reflect"
	"strconv"
	"testing"
)

func want[T any](t *testing.T, got, wanted T) {
	t.Helper()
	if !reflect.DeepEqual(got, wanted) {
		t.Errorf("got %#v, want %#v", got, wanted)
	}
}

func isOdd(n int) bool { return n%2 == 1 }

func TestEmptySlicesAreNilAndEmptyMapsAreNot(t *testing.T) {
	want(t, Map([]int{}, strconv.Itoa), nil)
	want(t, Filter([]int{2}, isOdd), nil)
	want(t, SplitTrimmed(" , ", ","), nil)
	want(t, SetBy(nil, isOdd), map[bool]bool{})
	want(t, IndexBy(nil, isOdd), map[bool]int{})
	want(t, GroupBy(nil, isOdd), map[bool][]int{})
}

func TestItemsAreVisitedInOrder(t *testing.T) {
	items := []int{2, 3, 1}
	want(t, JoinFirst(Map(items, strconv.Itoa), ",", 2), "2,3 and 1 more")
	want(t, Filter(items, isOdd), []int{3, 1})
	want(t, Find(items, isOdd) == &items[1], true)
	want(t, FindOrZero(items[:1], isOdd), 0)
	want(t, IndexBy(items, isOdd)[true], 1)
	want(t, GroupBy(items, isOdd)[true], []int{3, 1})
}

func TestMissingMapsAndEntriesAreMadeOnce(t *testing.T) {
	var m map[string]map[string]*int
	for range 2 {
		*Entry(Inner(MakeIfNil(&m), "a"), "b")++
	}
	want(t, *m["a"]["b"], 2)
}

func TestACountOfZeroIsDeleted(t *testing.T) {
	counts := map[string]int{"a": 1, "b": 2}
	AddCount(counts, "a", -1)
	AddCount(counts, "b", -1)
	want(t, counts, map[string]int{"b": 1})
}
