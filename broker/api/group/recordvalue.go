package group

// This file has the helpers that encode and decode the record values which consumer, share and streams groups store in
// __consumer_offsets. All those values have version 0 and use the flexible encoding. In that encoding every struct ends with
// its tagged fields: their count, and then the tag, the length and the bytes of each. Counts, tags and lengths are unsigned
// varints, which take a single byte below 128.

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/group/assign"
	"millrace/net/wire"
)

// newValue returns the beginning of a value: the version 0, as an int16.
func newValue() []byte { return make([]byte, 2, 64) }

// readValue checks the version of a value, and calls read to decode the rest. It returns an error if read runs out of
// bytes.
func readValue(value []byte, read func(*kbin.Reader)) error {
	r := &kbin.Reader{Src: value}
	if version := r.Int16(); version != 0 {
		return fmt.Errorf("decode group record: unsupported version %d", version)
	}
	read(r)
	if err := r.Complete(); err != nil {
		return fmt.Errorf("decode group record: %w", err)
	}
	return nil
}

// noTags is the encoding of a struct's tagged fields if it has none.
const noTags = 0

// appendTagZero appends the tagged fields of a struct that has exactly one, whose tag is 0 and whose bytes are field.
func appendTagZero(b, field []byte) []byte {
	const count, tag = 1, 0
	b = append(b, count, tag)
	b = kbin.AppendUvarint(b, uint32(len(field)))
	return append(b, field...)
}

// rankTag is the tagged field of a member record that holds the member's rank, which is its position in the order of
// joining an exclusive group. Kafka does not define the field, and skips it.
const rankTag = 10_000

// appendMemberTags appends the tagged fields of a member record. tagZero is the value of tag 0, and is left out if it is
// nil. The rank is left out if it is 0.
func appendMemberTags(b, tagZero []byte, rank int64) []byte {
	countAt := len(b) // the index of the byte that holds the number of tagged fields
	if tagZero != nil {
		b = appendTagZero(b, tagZero)
	} else {
		b = append(b, noTags)
	}
	if rank == 0 {
		return b
	}
	b[countAt]++ // the rank is one more tagged field
	const rankBytes = 8
	b = kbin.AppendUvarint(b, rankTag)
	b = append(b, rankBytes)
	return kbin.AppendInt64(b, rank)
}

// tagReader returns a reader of one tagged field. If the field is absent, it yields zeros and empty arrays.
func tagReader(tags kmsg.Tags, tag uint32) *kbin.Reader {
	return &kbin.Reader{Src: wire.TaggedField(&tags, tag)}
}

// readTagZero reads all tagged fields of a struct, and returns a reader of the one with tag 0, as tagReader does.
func readTagZero(r *kbin.Reader) *kbin.Reader { return tagReader(kmsg.ReadTags(r), 0) }

// appendInt64Tag appends the tagged fields of a struct whose only one is the int64 v, with tag 0. The field is left out
// if v is 0, its default.
func appendInt64Tag(b []byte, v int64) []byte {
	if v == 0 {
		return append(b, noTags)
	}
	return appendTagZero(b, kbin.AppendInt64(nil, v))
}

// appendArray appends an array, with one call of appendOne for each element.
func appendArray[T any](b []byte, all []T, appendOne func([]byte, T) []byte) []byte {
	b = kbin.AppendCompactArrayLen(b, len(all))
	for _, x := range all {
		b = appendOne(b, x)
	}
	return b
}

// readArray reads an array. An empty array is nil.
func readArray[T any](r *kbin.Reader, readOne func(*kbin.Reader) T) (all []T) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		all = append(all, readOne(r))
	}
	return all
}

// topicIDs returns the topic IDs of an assignment, sorted.
func topicIDs(a assign.Assignment) []assign.TopicID {
	return slices.SortedFunc(maps.Keys(a), func(x, y assign.TopicID) int { return bytes.Compare(x[:], y[:]) })
}

// appendAssignment appends an array of topic IDs with their partitions.
func appendAssignment(b []byte, a assign.Assignment) []byte {
	return appendArray(b, topicIDs(a), func(b []byte, id assign.TopicID) []byte {
		b = kbin.AppendUuid(b, id)
		b = appendArray(b, a[id], kbin.AppendInt32)
		return append(b, noTags)
	})
}

// readAssignment reads what appendAssignment has written. It drops topics without partitions, and returns nil if no topic
// is left.
func readAssignment(r *kbin.Reader) (a assign.Assignment) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		id, partitions := r.Uuid(), readArray(r, (*kbin.Reader).Int32)
		kmsg.SkipTags(r)
		if len(partitions) == 0 {
			continue
		}
		if a == nil {
			a = assign.Assignment{}
		}
		a[id] = sortedSet(partitions) // Kafka writes them in the order of a hash set
	}
	return a
}
