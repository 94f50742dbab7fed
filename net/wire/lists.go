package wire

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

// MergeTopics returns topics as Kafka sees them where it puts their partitions in a map. Each topic and partition occurs once, the
// last entry of a partition counts, and a topic without partitions is left out. The argument is not changed.
func MergeTopics[T, P any, K comparable](topics []T, fields func(*T) (key K, partitions *[]P), index func(P) int32) (merged []T) {
	all := map[K][]P{}
	for i := range topics {
		key, partitions := fields(&topics[i])
		if len(all[key]) == 0 && len(*partitions) > 0 {
			merged = append(merged, topics[i])
		}
		all[key] = append(all[key], *partitions...)
	}
	for i := range merged {
		key, partitions := fields(&merged[i])
		*partitions = LastOfEach(all[key], index)
	}
	return merged
}

// MaxRepeats is how many repeated items of one request are described. Kafka describes them all, but a repetition of a few bytes can
// add megabytes to the response.
const MaxRepeats = 100

// LimitRepeats returns a function that takes the items of one request in turn, and reports whether to describe each.
func LimitRepeats[K comparable]() func(item K) bool {
	seen, repeats := map[K]bool{}, 0
	return func(item K) bool {
		if !seen[item] {
			seen[item] = true
			return true
		}
		repeats++
		return repeats <= MaxRepeats
	}
}
