package group

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// maxSubscriptionBytes bounds the subscription in a member's record. The rest of the record is left for its key and its
// other strings, such as the member ID and the rack: enough for six strings of the maximum length, each with a length
// prefix of 3 bytes.
const maxSubscriptionBytes = maxRecordBytes - 6*(maxStringBytes+3)

// checkSubscription refuses a subscription that is too large for the member's record in __consumer_offsets. otherBytes is
// the encoded size of what the subscription has apart from the topic names. The error code is the one with which Kafka
// reports the failed write of such a record.
func checkSubscription(topics []string, otherBytes int) *refusal {
	size := otherBytes
	for _, name := range topics {
		size += 3 + len(name) // with the length prefix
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
