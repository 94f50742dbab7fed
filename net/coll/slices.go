// Package coll has the operations on collections that the standard packages slices and maps lack.
//
// Like append, the functions that build a slice return nil if it is empty. JSON and the Kafka protocol can encode that as null.
// The functions that build a map never return nil.
package coll

import (
	"cmp"
	"slices"
)

// Map returns f of each item.
func Map[T, R any](items []T, f func(T) R) []R {
	results := slices.Grow([]R(nil), len(items))
	for _, item := range items {
		results = append(results, f(item))
	}
	return results
}

// Filter returns a new slice of the items that match.
func Filter[T any](items []T, match func(T) bool) (kept []T) {
	for _, item := range items {
		if match(item) {
			kept = append(kept, item)
		}
	}
	return kept
}

// Find returns the address of the first item that matches, or nil.
func Find[T any](items []T, match func(T) bool) *T {
	if i := slices.IndexFunc(items, match); i >= 0 {
		return &items[i]
	}
	return nil
}

// FindOrZero returns the first item that matches, or the zero value.
func FindOrZero[T any](items []T, match func(T) bool) T {
	return OrZero(Find(items, match))
}

// OrZero returns *p, or the zero value if p is nil.
func OrZero[T any](p *T) (zero T) { return Deref(p, zero) }

// Deref returns *p, or fallback if p is nil.
func Deref[T any](p *T, fallback T) T {
	if p == nil {
		return fallback
	}
	return *p
}

// Count returns the number of items that match.
func Count[T any](items []T, match func(T) bool) (n int) {
	for _, item := range items {
		if match(item) {
			n++
		}
	}
	return n
}

type integer interface{ ~int | ~int32 | ~int64 }

// Sum adds up f of each item.
func Sum[T any, N integer](items []T, f func(T) N) (sum N) {
	for _, item := range items {
		sum += f(item)
	}
	return sum
}

// SortUnique sorts s and removes its duplicates, in place. The result is nil only if s is.
func SortUnique[S ~[]T, T cmp.Ordered](s S) S {
	slices.Sort(s)
	return slices.Compact(s)
}

// LastOfEach returns the last item with each key, in the order in which the keys first occur.
func LastOfEach[T any, K comparable](items []T, key func(T) K) []T {
	if len(items) < 2 {
		return items
	}
	var kept []T
	positions := map[K]int{}
	for _, item := range items {
		if i, repeated := positions[key(item)]; repeated {
			kept[i] = item
		} else {
			positions[key(item)], kept = len(kept), append(kept, item)
		}
	}
	return kept
}
