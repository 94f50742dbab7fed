package group

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// maxSubscriptionBytes leaves room in a member's record for its key and its other strings.
const maxSubscriptionBytes = maxRecordBytes - 6*(maxString+3)

// checkSubscription refuses topic names that do not fit into the record of a member together with otherBytes. The
// error code is the one with which Kafka reports the failed write of such a record.
func checkSubscription(topics []string, otherBytes int) *refusal {
	size := otherBytes
	for _, name := range topics {
		size += 3 + len(name)
	}
	if size > maxSubscriptionBytes {
		return refuse(kerr.UnknownServerError, "The subscription is larger than %d bytes.", maxSubscriptionBytes)
	}
	return nil
}

// sortedSet sorts s and removes its duplicates, in place. The result is nil only if s is.
func sortedSet[T cmp.Ordered](s []T) []T {
	slices.Sort(s)
	return slices.Compact(s)
}
