package meta

import (
	"encoding/binary"
	"hash/maphash"
	"iter"
	"maps"
	"slices"
)

// shardCount is the number of shards in a map. A commit copies the array of shard pointers (4 KiB) and the shards that
// it changes. With 100,000 topics a shard has about 200 entries.
const shardCount = 512

// hashSeed is the seed of every hash of names. It never leaves the process.
var hashSeed = maphash.MakeSeed()

func hashString(s string) uint64 { return maphash.String(hashSeed, s) }

// hashBytes returns the same hash as hashString, without allocating a string.
func hashBytes(b []byte) uint64 { return maphash.Bytes(hashSeed, b) }

// hashID folds an ID to 64 bits. It needs no mixing, because topic IDs are random.
func hashID(id ID) uint64 {
	return binary.LittleEndian.Uint64(id[:8]) ^ binary.LittleEndian.Uint64(id[8:])
}

// shards is a copy-on-write map. editOf returns a copy that shares each shard until that shard is written. The zero value
// is an empty map. Callers supply the hash of the key.
//
// Its methods are compiled again for every package that uses an Image, so the larger operations are functions.
type shards[K comparable, V any] struct {
	table *[shardCount]*shard[K, V]
	size  int
}

type shard[K comparable, V any] struct{ m map[K]V }

// at returns the shard for hash as a plain map, or nil if it is empty. The caller must not modify the map.
func (s *shards[K, V]) at(hash uint64) map[K]V {
	if s.table == nil {
		return nil
	}
	if sh := s.table[hash%shardCount]; sh != nil {
		return sh.m
	}
	return nil
}

// each calls f for every entry, in no order.
func (s *shards[K, V]) each(f func(K, V)) {
	for i := range uint64(shardCount) {
		for k, v := range s.at(i) {
			f(k, v)
		}
	}
}

// changedShards yields the old and the new content of each shard that two versions of a map do not share.
func changedShards[K comparable, V any](old, now *shards[K, V]) iter.Seq2[map[K]V, map[K]V] {
	return func(yield func(was, is map[K]V) bool) {
		for i := range uint64(shardCount) {
			shared := old.table == now.table || old.table != nil && now.table != nil && old.table[i] == now.table[i]
			if !shared && !yield(old.at(i), now.at(i)) {
				return
			}
		}
	}
}

// shardEdit changes a copy of a shards. It copies each shard on the first write to it. It is not safe for concurrent
// use.
type shardEdit[K comparable, V any] struct {
	next  shards[K, V]
	owned [shardCount]bool
	began bool
}

// editOf starts a change of s, which itself is not modified.
func editOf[K comparable, V any](s *shards[K, V]) *shardEdit[K, V] { return &shardEdit[K, V]{next: *s} }

// writable returns the shard for hash, after copying it if it is still shared.
func (e *shardEdit[K, V]) writable(hash uint64) map[K]V {
	if !e.began {
		table := new([shardCount]*shard[K, V])
		if e.next.table != nil {
			*table = *e.next.table
		}
		e.next.table, e.began = table, true
	}
	i := hash % shardCount
	if !e.owned[i] {
		e.next.table[i], e.owned[i] = &shard[K, V]{m: writableCopy(e.next.at(hash))}, true
	}
	return e.next.table[i].m
}

// writableCopy is maps.Clone, but never returns nil.
func writableCopy[K comparable, V any](m map[K]V) map[K]V {
	if m == nil {
		return map[K]V{}
	}
	return maps.Clone(m) // several times as fast as inserting the entries
}

func (e *shardEdit[K, V]) put(hash uint64, key K, v V) {
	m := e.writable(hash)
	if _, ok := m[key]; !ok {
		e.next.size++
	}
	m[key] = v
}

func (e *shardEdit[K, V]) remove(hash uint64, key K) {
	if _, ok := e.next.at(hash)[key]; !ok {
		return
	}
	delete(e.writable(hash), key)
	e.next.size--
}

// addToList appends v to a copy of the key's list, which older images still use.
func addToList[K comparable, V any](e *shardEdit[K, []V], hash uint64, key K, v V) {
	list := e.next.at(hash)[key]
	e.put(hash, key, append(slices.Clip(list), v))
}

// removeFromList removes one v from a copy of the key's list, and the key with the last element.
func removeFromList[K, V comparable](e *shardEdit[K, []V], hash uint64, key K, v V) {
	list := e.next.at(hash)[key]
	switch i := slices.Index(list, v); {
	case i < 0:
	case len(list) == 1:
		e.remove(hash, key)
	default:
		e.put(hash, key, slices.Concat(list[:i], list[i+1:]))
	}
}

// sortedValues returns the values of s in the order of compare.
func sortedValues[K comparable, V any](s *shards[K, V], compare func(a, b V) int) []V {
	values := make([]V, 0, s.size)
	s.each(func(_ K, v V) { values = append(values, v) })
	slices.SortFunc(values, compare)
	return values
}
