package group

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/runtest"
)

const testMaxBytes = 2 << 20

func newLimitedBench(t *testing.T) *shareBench {
	b := &shareBench{bench: newImageBench(t, nil, func(c *Config) { c.MaxBytes, c.InitialRebalanceDelayMs = testMaxBytes, 0 })}
	b.s.opts.ShareState = b
	b.createTopic("store", [16]byte{3}, 4)
	b.createTopic("wide", [16]byte{4}, 1000)
	return b
}

func manyNames(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, "-", i))
	}
	return names
}

// waysToGrow holds, for each kind of state, a request that adds some. It returns the request's error code.
var waysToGrow = map[string]func(b *shareBench, name string, i int) int16{
	"group IDs": func(b *shareBench, name string, _ int) int16 {
		return b.commit(commitRequest(name+strings.Repeat("x", 1000), "", -1, "t1", 0, 1))
	},
	"offset metadata": func(b *shareBench, _ string, i int) int16 {
		r := commitRequest(b.user, "", -1, "wide", int32(i%1000), 1)
		r.Topics[0].Partitions[0].Metadata = new(strings.Repeat("x", 4000))
		return b.commit(r)
	},
	"repeated offsets": func(b *shareBench, _ string, i int) int16 {
		r := commitRequest(b.user, "", -1, "wide", 0, 1)
		small := r.Topics[0].Partitions[0]
		large := small
		large.Metadata = new(strings.Repeat("x", 4000))
		added := large
		added.Partition = int32(i % 1000)
		r.Topics[0].Partitions = append(r.Topics[0].Partitions, small, added, large)
		return b.commit(r)
	},
	"pending offsets": func(b *shareBench, _ string, i int) int16 {
		r := txnRequest(int64(i), int32(i%1000), 1)
		r.Group, r.Topics[0].Topic, r.Topics[0].Partitions[0].Metadata = b.user, "wide", new(strings.Repeat("x", 4000))
		f := b.txnCommitAsync(r)
		return f.get()
	},
	"classic subscriptions": func(b *shareBench, name string, _ int) int16 {
		r := staticJoin(name, name)
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: consumerMetadata(manyNames("t", 500)...)}}
		return b.join(r).ErrorCode
	},
	"classic assignments": func(b *shareBench, name string, _ int) int16 {
		r := b.join(staticJoin(name, name))
		if r.ErrorCode != 0 {
			return r.ErrorCode
		}
		return b.syncAsync(name, r.MemberID, r.Generation, map[string]string{r.MemberID: strings.Repeat("x", 50_000)}).get().ErrorCode
	},
	"consumer subscriptions": func(b *shareBench, name string, _ int) int16 {
		c := b.consumer(name, manyNames(name, 500)...)
		c.join.Group = b.user
		return b.consumerBeat(c.request()).ErrorCode
	},
	"consumer assignments": func(b *shareBench, name string, _ int) int16 {
		c := b.consumer(name, "wide")
		c.join.Group = name
		return b.consumerBeat(c.request()).ErrorCode
	},
	"share subscriptions": func(b *shareBench, name string, _ int) int16 {
		f := &future[*kmsg.ShareGroupHeartbeatResponse]{t: b.t}
		b.s.ShareGroupHeartbeat(b.client(), &kmsg.ShareGroupHeartbeatRequest{GroupID: name, MemberID: "m", SubscribedTopicNames: manyNames("t", 500)}, f.set)
		b.settle()
		return f.get().ErrorCode
	},
	"topologies": func(b *shareBench, name string, _ int) int16 {
		c := (&streamsBench{b.bench}).thread(name)
		c.next.Group, c.next.Topology.Subtopologies[0].SourceTopics = name, manyNames("t", 500)
		return c.send().ErrorCode
	},
}

func heapBytes() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestOneUserGetsOnlyAShareOfTheGroupsMemory(t *testing.T) {
	runtest.SkipIfShort(t)
	for what, grow := range waysToGrow {
		t.Run(what, func(t *testing.T) {
			b, next := newLimitedBench(t), 0
			fill := func() {
				b.user = "mallory"
				for code := int16(0); code == 0; next++ {
					if next == 1000 {
						t.Fatal("no request was refused")
					}
					code = grow(b, fmt.Sprint("m", next), next)
					if code != 0 && code != kerr.GroupMaxSizeReached.Code && code != kerr.InvalidCommitOffsetSize.Code {
						t.Fatal(kerr.ErrorForCode(code))
					}
				}
				b.advance(measureDelay)
			}
			b.user = "mallory"
			wantCode(t, "first commit", b.commit(commitRequest("old", "", -1, "t1", 0, 1)), 0)
			for round := range 3 { // a failover gives no new share
				fill()
				if used := b.s.Stats().Bytes; used < testMaxBytes/2 || used > testMaxBytes*3/4+20_000 {
					t.Fatalf("round %d: %d of %d bytes are used", round, used, testMaxBytes)
				}
				wantCode(t, "commit of an existing offset", b.commit(commitRequest("old", "", -1, "t1", 0, 2)), 0)
				b.failOver()
			}
			loaded := heapBytes()
			b.elect(false)
			b.settle()
			if held, used := loaded-heapBytes(), b.s.Stats().Bytes; held > testMaxBytes || used != 0 {
				t.Errorf("the groups took %d bytes of the heap, and %d are counted after unloading", held, used)
			}
			b.failOver()
			b.user = "alice"
			wantCode(t, "another user", grow(b, "alice", next), 0)
		})
	}
}

func TestTakingOverMoreThanTheLimitKeepsAllGroupsAndAdmitsOtherUsers(t *testing.T) {
	b := newLimitedBench(t)
	b.user = "mallory"
	for i := range 50 {
		wantCode(t, "commit", waysToGrow["group IDs"](b, fmt.Sprint(i), i), 0)
	}
	b.cfg.MaxBytes /= 8
	b.restart()
	if st := b.s.Stats(); st.Offsets != 50 || st.Bytes < b.cfg.MaxBytes {
		t.Fatalf("%+v", st)
	}
	r := b.consumerBeat(b.consumer("a", "t1").request())
	if r.ErrorMessage == nil || !strings.Contains(*r.ErrorMessage, "group.coordinator.max.bytes") {
		t.Fatalf("the owner's new group got %+v", r)
	}
	b.user = "alice"
	wantCode(t, "another user", b.consumer("a", "t1").beat(), 0)
}

func TestOneUserGetsOnlyAShareOfTheGroups(t *testing.T) {
	b := newImageBench(t, nil, func(c *Config) { c.MaxGroups = 8 })
	b.user = "mallory"
	for _, name := range manyNames("m", 8) {
		b.commit(commitRequest(name, "", -1, "t1", 0, 1))
		b.restart()
	}
	b.user = "alice"
	wantCode(t, "another user", b.commit(commitRequest("g", "", -1, "t1", 0, 1)), 0)
	b.deleteGroups(append(manyNames("m", 8), "g")...)
	b.advance(time.Minute)
	if st := b.s.Stats(); st.Bytes != 0 {
		t.Errorf("%d bytes without groups", st.Bytes)
	}
}

func TestAUserCannotEvictThePendingMembersOfAnother(t *testing.T) {
	b := newBench(t, func(c *Config) { c.OffsetsTopicPartitions = 1 })
	b.user = "alice"
	id := b.newID("g")
	b.user = "mallory"
	for range maxPendingMembers {
		b.newID("m")
	}
	b.user = "alice"
	wantCode(t, "JoinGroup", b.join(joinRequest("g", id)).ErrorCode, 0)
}

func TestTheWriteQueueIsBoundedAndShared(t *testing.T) {
	b := newBench(t)
	large := func(partitions int) *kmsg.OffsetCommitRequest {
		r := commitRequest(strings.Repeat("x", 32_000), "", -1, "t1", 0, 1)
		r.Topics[0].Partitions = slices.Repeat(r.Topics[0].Partitions, partitions)
		return r
	}
	b.user = "mallory"
	wantCode(t, "a commit of 32 MB of records", b.commit(large(1000)), kerr.InvalidCommitOffsetSize.Code)
	b.disk.hold = true
	b.commitAsync(large(300))
	b.commitAsync(large(300))
	wantCode(t, "a commit beyond the share", b.commit(large(300)), kerr.CoordinatorLoadInProgress.Code)
	b.user = "alice"
	f := b.commitAsync(commitRequest("g", "", -1, "t1", 0, 1))
	b.disk.hold = false
	b.settle()
	wantCode(t, "another user", f.get().Topics[0].Partitions[0].ErrorCode, 0)
}

func TestAMemberIsChargedForTheTopicsOfAResolvedExpression(t *testing.T) {
	b := newLimitedBench(t)
	const topics = 1000
	for i, name := range manyNames("matched", topics) {
		b.createTopic(name, [16]byte{9, byte(i), byte(i >> 8)}, 1)
	}
	for i := range 1000 {
		c := b.consumer(fmt.Sprint("m", i))
		c.join.SubscribedTopicRegex = new("matched.*")
		code := b.consumerBeat(c.request()).ErrorCode
		if code == kerr.GroupMaxSizeReached.Code {
			break
		}
		b.runSpawned()
		if 16*topics*i > testMaxBytes {
			t.Fatalf("%d members of %d topics each were admitted", i, topics)
		}
	}
}

// The groups may have 1 GiB, but clients read responses of at most 100 MiB.
func TestLongNamesCannotMakeTheListOfGroupsTooLarge(t *testing.T) {
	long := strings.Repeat("x", 8000)
	for what, names := range map[string][2]string{"IDs": {long, "consumer"}, "protocol types": {"g", long}} {
		b := newLimitedBench(t)
		b.user = "mallory"
		for _, id := range manyNames(names[0], 1000) {
			r := staticJoin(id, "i")
			r.ProtocolType = names[1]
			if b.join(r).ErrorCode != 0 {
				break
			}
		}
		resp := b.s.ListGroups(b.client(), &kmsg.ListGroupsRequest{Version: 5})
		if n := len(resp.AppendTo(nil)); len(resp.Groups) == 0 || n > testMaxBytes*100/1024 {
			t.Errorf("long %s: %d groups take %d bytes in the list, with a limit of %d on their memory", what, len(resp.Groups), n, testMaxBytes)
		}
	}
}
