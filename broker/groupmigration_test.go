package broker_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/brokertest"
)

// The archive is a log dir written by a Millrace that placed about half of all groups in another partition than Kafka
// does. Twenty groups committed 8 and then 9 for t-0. Then the group billing and the offset of my-group were deleted.
func TestLogDirOfAnEarlyVersionKeepsItsCommittedOffsets(t *testing.T) {
	kept := strings.Fields(`analytics audit-log clickstream connect-cluster email-sender etl fraud-detection größe-😀
		inventory logstash notifications orders payments recommendations reporting search-indexer shipping user-events`)
	for _, durability := range []string{"flush", "async"} {
		t.Run(durability, func(t *testing.T) {
			dir := unzip(t, "testdata/legacy-group-partitions.zip")
			n := brokertest.New(t, []string{dir}, map[string]string{"log.durability": durability})
			for range 2 { // the second start has nothing left to move
				n.Restart(t)
				c := n.Dial(t)
				var list *kmsg.ListGroupsResponse
				await(t, "all groups to load", func() bool {
					list = c.Do(kmsg.NewPtrListGroupsRequest()).(*kmsg.ListGroupsResponse)
					return list.ErrorCode == 0
				})
				var listed []string
				for _, g := range list.Groups {
					listed = append(listed, g.Group)
				}
				if !slices.Equal(listed, kept) {
					t.Errorf("groups %v, want %v", listed, kept)
				}
				for _, group := range append(kept, "billing", "my-group") {
					want := int64(-1)
					if slices.Contains(kept, group) {
						want = 9
					}
					if offset, code := committedOffset(c, group); offset != want || code != 0 {
						t.Errorf("%s: offset %d, error %d, want %d", group, offset, code, want)
					}
				}
			}
		})
	}
}
