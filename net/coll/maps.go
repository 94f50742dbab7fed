package coll

// Set returns the set of the items.
func Set[T comparable](items []T) map[T]bool { return SetBy(items, func(item T) T { return item }) }

// SetBy returns the set of the items' keys.
func SetBy[T any, K comparable](items []T, key func(T) K) map[K]bool {
	set := map[K]bool{}
	for _, item := range items {
		set[key(item)] = true
	}
	return set
}

// IndexBy returns the last item with each key.
func IndexBy[T any, K comparable](items []T, key func(T) K) map[K]T {
	index := map[K]T{}
	for _, item := range items {
		index[key(item)] = item
	}
	return index
}

// GroupBy returns the items with each key, in their order.
func GroupBy[T any, K comparable](items []T, key func(T) K) map[K][]T {
	groups := map[K][]T{}
	for _, item := range items {
		k := key(item)
		groups[k] = append(groups[k], item)
	}
	return groups
}

// MakeIfNil returns *m, after making it if it is nil.
func MakeIfNil[M ~map[K]V, K comparable, V any](m *M) M {
	if *m == nil {
		*m = M{}
	}
	return *m
}

// Inner returns m[key], after making it if it is nil.
func Inner[M ~map[J]V, K, J comparable, V any](m map[K]M, key K) M {
	inner := m[key]
	if inner == nil {
		inner = M{}
		m[key] = inner
	}
	return inner
}

// Entry returns m[key], after pointing it to a new zero value if it is nil.
func Entry[K comparable, V any](m map[K]*V, key K) *V {
	entry := m[key]
	if entry == nil {
		entry = new(V)
		m[key] = entry
	}
	return entry
}

// AddCount adds n to the count of key, and deletes the key if that makes its count zero.
func AddCount[K comparable, N integer](counts map[K]N, key K, n N) {
	if counts[key] += n; counts[key] == 0 {
		delete(counts, key)
	}
}

// CountBy returns how often each key occurs among the items.
func CountBy[T any, K comparable](items []T, key func(T) K) map[K]int {
	counts := map[K]int{}
	for _, item := range items {
		counts[key(item)]++
	}
	return counts
}
