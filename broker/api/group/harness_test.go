package group

import (
	"io"
	"log/slog"
	"testing"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// defaultConfig is Kafka's defaults.
func defaultConfig() Config {
	return Config{
		MinSessionTimeoutMs:     6000,
		MaxSessionTimeoutMs:     1800000,
		InitialRebalanceDelayMs: 3000,
		MaxSize:                 1<<31 - 1,
		MaxGroups:               1_000_000,
		OffsetsTopicPartitions:  50,
		OffsetsRetentionMinutes: 10080,
		RetentionCheckMs:        600000,
		MetadataMaxBytes:        4096,
		CommitTimeoutMs:         5000,
	}
}

func emptyImage() *meta.Image {
	im := &meta.Image{Config: &config.Broker{}}
	im.Config.Groups.Defaults = &config.Group{}
	return im
}

func testHost(topics coordinator.Topics, now func() time.Time) coordinator.Host {
	return coordinator.Host{Topics: topics, NodeID: 7, Logger: slog.New(slog.NewTextHandler(io.Discard, nil)), Now: now, ClusterTime: now}
}

// newService returns a Service on the real clock.
func newService(topics coordinator.Topics, cfg Config) *Service {
	im := emptyImage()
	return New(Options{Host: testHost(topics, time.Now), Config: cfg, Image: func() *meta.Image { return im },
		ExpiryMs: func() int64 { return time.Now().UnixMilli() }})
}

// bench is a Service on a disk, with a clock and threads that the test moves.
type bench struct {
	t     testing.TB
	s     *Service
	disk  *disk
	txn   txnCoordinator
	cfg   Config
	clock time.Time
	conn  uint64

	user    string             // the principal of the next requests; "" without authentication
	image   *meta.Image        // see newImageBench
	spawned []func()           // see runSpawned
	watches map[*func()]uint64 // the connection for which each function waits; see disconnect
}

func newBench(t testing.TB, change ...func(*Config)) *bench {
	cfg := defaultConfig()
	cfg.OffsetsTopicPartitions = 3
	for _, f := range change {
		f(&cfg)
	}
	b := &bench{t: t, disk: newDisk(), cfg: cfg, clock: time.UnixMilli(1_700_000_000_000)}
	b.image = emptyImage()
	b.start()
	return b
}

// start makes a Service, without its goroutines, on the bench's disk.
func (b *bench) start() {
	b.s = New(Options{Host: testHost(b.disk, func() time.Time { return b.clock }), Config: b.cfg, AddToTransaction: b.txn.AddToTransaction,
		ExpiryMs: func() int64 { return b.clock.UnixMilli() },
		Image:    func() *meta.Image { return b.image }, HighWatermark: func(*meta.Topic, int32) int64 { return 1 << 62 }})
	b.s.spawn = func(f func()) { b.spawned = append(b.spawned, f) }
	b.watches = map[*func()]uint64{}
	b.s.afterDisconnect = func(c server.Client, f func()) func() bool {
		b.watches[&f] = c.ConnID
		return func() bool { delete(b.watches, &f); return true }
	}
	if _, err := b.disk.EnsureInternal(OffsetsTopic, b.cfg.OffsetsTopicPartitions, nil); err != nil {
		b.t.Fatal(err)
	}
	b.s.Refresh()
	b.settle()
}

// disconnect closes a connection.
func (b *bench) disconnect(conn uint64) {
	for f, watched := range b.watches {
		if watched == conn {
			delete(b.watches, f)
			(*f)()
		}
	}
}

// elect begins a new leader epoch, on this broker or on another, and tells the Service.
func (b *bench) elect(here bool) {
	b.disk.elect(here)
	b.s.Refresh()
}

// restart is a crash: what is not on the disk is lost.
func (b *bench) restart() {
	old := b.s
	b.disk.mu.Lock()
	for _, p := range b.disk.partitions {
		p.waiting = nil
	}
	b.disk.hold = false
	b.disk.mu.Unlock()
	old.Close()
	b.start()
}

// settle runs loads, timers and appends until nothing is left to do now.
func (b *bench) settle() {
	for range 1000 {
		b.s.Timers().Fire()
		if busy := b.disk.complete(); !b.s.RunJob() && !busy {
			return
		}
	}
	b.t.Fatal("does not settle")
}

// advance lets time pass, firing each timer at its time.
func (b *bench) advance(d time.Duration) {
	end := b.clock.Add(d)
	for {
		b.settle()
		wait, any := b.s.Timers().Fire()
		if !any || b.clock.Add(wait).After(end) {
			break
		}
		b.clock = b.clock.Add(wait)
	}
	b.clock = end
	b.settle()
}

func (b *bench) client() server.Client {
	c := server.Client{ID: "c", Host: "127.0.0.1", ConnID: b.conn}
	if b.user != "" {
		c.Principal = server.Principal{Name: "User:" + b.user, Mechanism: "PLAIN"}
	}
	return c
}

// future is a reply that may be yet to come.
type future[T any] struct {
	t    testing.TB
	got  []T
	what string
}

func (f *future[T]) set(r T) {
	f.got = append(f.got, r)
	if len(f.got) > 1 {
		f.t.Errorf("%s answered twice", f.what)
	}
}

func (f *future[T]) done() bool { return len(f.got) > 0 }

func (f *future[T]) get() T {
	f.t.Helper()
	if len(f.got) == 0 {
		f.t.Fatalf("%s is not answered", f.what)
	}
	return f.got[0]
}

func consumerMetadata(topics ...string) []byte {
	m := kmsg.NewConsumerMemberMetadata()
	m.Topics = topics
	return m.AppendTo(nil)
}

func joinRequest(group, member string) *kmsg.JoinGroupRequest {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version = 9
	r.Group, r.MemberID, r.ProtocolType = group, member, "consumer"
	r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = 10_000, 60_000
	for _, name := range []string{"range", "roundrobin"} {
		p := kmsg.NewJoinGroupRequestProtocol()
		p.Name, p.Metadata = name, consumerMetadata("t1")
		r.Protocols = append(r.Protocols, p)
	}
	return r
}

func staticJoin(group, instance string) *kmsg.JoinGroupRequest {
	r := joinRequest(group, "")
	r.InstanceID = &instance
	return r
}

// joinAsync sends a JoinGroup and lets what can happen now happen.
func (b *bench) joinAsync(r *kmsg.JoinGroupRequest) *future[*kmsg.JoinGroupResponse] {
	f := &future[*kmsg.JoinGroupResponse]{t: b.t, what: "JoinGroup"}
	b.s.JoinGroup(b.client(), r, f.set)
	b.settle()
	return f
}

// join sends a JoinGroup that is answered within the initial rebalance delay.
func (b *bench) join(r *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	b.t.Helper()
	f := b.joinAsync(r)
	if !f.done() {
		b.advance(ms(b.cfg.InitialRebalanceDelayMs))
	}
	return f.get()
}

// newID gets a member id, as the first JoinGroup of a client does.
func (b *bench) newID(group string) string {
	b.t.Helper()
	r := b.join(joinRequest(group, ""))
	wantCode(b.t, "first JoinGroup", r.ErrorCode, 79)
	return r.MemberID
}

func (b *bench) syncAsync(group, member string, generation int32, assignments map[string]string) *future[*kmsg.SyncGroupResponse] {
	r := kmsg.NewPtrSyncGroupRequest()
	r.Version = 5
	protocolType, name := "consumer", "range"
	r.Group, r.MemberID, r.Generation, r.ProtocolType, r.Protocol = group, member, generation, &protocolType, &name
	for id, a := range assignments {
		x := kmsg.NewSyncGroupRequestGroupAssignment()
		x.MemberID, x.MemberAssignment = id, []byte(a)
		r.GroupAssignment = append(r.GroupAssignment, x)
	}
	return b.syncRequest(r)
}

func (b *bench) syncRequest(r *kmsg.SyncGroupRequest) *future[*kmsg.SyncGroupResponse] {
	f := &future[*kmsg.SyncGroupResponse]{t: b.t, what: "SyncGroup"}
	b.s.SyncGroup(b.client(), r, f.set)
	b.settle()
	return f
}

// stable makes a stable group of n dynamic members, the leader first.
func (b *bench) stable(group string, n int) (ids []string, generation int32) {
	b.t.Helper()
	var joins []*future[*kmsg.JoinGroupResponse]
	for range n {
		id := b.newID(group)
		ids = append(ids, id)
	}
	for _, id := range ids {
		joins = append(joins, b.joinAsync(joinRequest(group, id)))
	}
	b.advance(2 * ms(b.cfg.InitialRebalanceDelayMs))
	for _, f := range joins {
		r := f.get()
		wantCode(b.t, "JoinGroup", r.ErrorCode, 0)
		generation = r.Generation
		if r.LeaderID != ids[0] {
			b.t.Fatalf("leader %s, want the first member", r.LeaderID)
		}
	}
	b.syncAll(group, ids, generation)
	return ids, generation
}

// syncAll syncs members, the leader first, giving each its own id as assignment.
func (b *bench) syncAll(group string, ids []string, generation int32) {
	b.t.Helper()
	assignments := map[string]string{}
	for _, id := range ids {
		assignments[id] = "for " + id
	}
	for _, id := range ids {
		r := b.syncAsync(group, id, generation, assignments).get()
		wantCode(b.t, "SyncGroup", r.ErrorCode, 0)
		if string(r.MemberAssignment) != "for "+id {
			b.t.Fatalf("assignment %q of %s", r.MemberAssignment, id)
		}
	}
}

func (b *bench) heartbeat(group, member string, generation int32) int16 {
	return b.staticHeartbeat(group, member, nil, generation)
}

func (b *bench) staticHeartbeat(group, member string, instance *string, generation int32) int16 {
	r := kmsg.NewPtrHeartbeatRequest()
	r.Version = 4
	r.Group, r.MemberID, r.Generation, r.InstanceID = group, member, generation, instance
	code := b.s.Heartbeat(b.client(), r).ErrorCode
	b.settle()
	return code
}

func commitRequest(group, member string, generation int32, topic string, partition int32, offset int64) *kmsg.OffsetCommitRequest {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version = 9
	r.Group, r.MemberID, r.Generation = group, member, generation
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic = topic
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch = partition, offset, 5
	metadata := "m"
	p.Metadata = &metadata
	t.Partitions = append(t.Partitions, p)
	r.Topics = append(r.Topics, t)
	return r
}

func (b *bench) commitAsync(r *kmsg.OffsetCommitRequest) *future[*kmsg.OffsetCommitResponse] {
	f := &future[*kmsg.OffsetCommitResponse]{t: b.t, what: "OffsetCommit"}
	b.s.OffsetCommit(b.client(), r, f.set)
	b.settle()
	return f
}

// commit sends a commit and returns the code of its first partition.
func (b *bench) commit(r *kmsg.OffsetCommitRequest) int16 {
	b.t.Helper()
	return b.commitAsync(r).get().Topics[0].Partitions[0].ErrorCode
}

// fetchAsync sends an OffsetFetch.
func (b *bench) fetchAsync(r *kmsg.OffsetFetchRequest) *future[*kmsg.OffsetFetchResponse] {
	f := &future[*kmsg.OffsetFetchResponse]{t: b.t, what: "OffsetFetch"}
	b.s.OffsetFetch(b.client(), r, f.set)
	return f
}

// fetch sends an OffsetFetch that has no commit to wait for.
func (b *bench) fetch(r *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	b.t.Helper()
	return b.fetchAsync(r).get()
}

// committed is the offset OffsetFetch gives, -1 if none.
func (b *bench) committed(group, topic string, partition int32) int64 {
	b.t.Helper()
	resp := b.fetch(fetchRequest(topic, partition, group))
	wantCode(b.t, "OffsetFetch", resp.Groups[0].ErrorCode, 0)
	return resp.Groups[0].Topics[0].Partitions[0].Offset
}

// written is the offset that a reader would get now, whatever is on its way.
func (b *bench) written(group, topic string, partition int32) int64 {
	resp := b.s.fetchOffsets(fetchRequest(topic, partition, group), []*kerr.Error{nil}, nil)
	return resp.Groups[0].Topics[0].Partitions[0].Offset
}

// fetchRequest asks for one partition in each of the groups.
func fetchRequest(topic string, partition int32, groups ...string) *kmsg.OffsetFetchRequest {
	r := kmsg.NewPtrOffsetFetchRequest()
	r.Version = 8
	for _, name := range groups {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = name
		t := kmsg.NewOffsetFetchRequestGroupTopic()
		t.Topic, t.Partitions = topic, []int32{partition}
		g.Topics = append(g.Topics, t)
		r.Groups = append(r.Groups, g)
	}
	return r
}

func (b *bench) leave(group string, members ...kmsg.LeaveGroupRequestMember) *kmsg.LeaveGroupResponse {
	b.t.Helper()
	r := kmsg.NewPtrLeaveGroupRequest()
	r.Version = 5
	r.Group, r.Members = group, members
	f := &future[*kmsg.LeaveGroupResponse]{t: b.t, what: "LeaveGroup"}
	b.s.LeaveGroup(b.client(), r, f.set)
	b.settle()
	return f.get()
}

func (b *bench) deleteGroups(names ...string) []kmsg.DeleteGroupsResponseGroup {
	b.t.Helper()
	r := kmsg.NewPtrDeleteGroupsRequest()
	r.Version = 3
	r.Groups = names
	f := &future[*kmsg.DeleteGroupsResponse]{t: b.t, what: "DeleteGroups"}
	b.s.DeleteGroups(b.client(), r, f.set)
	b.settle()
	return f.get().Groups
}

func (b *bench) describe(version int16, name string) kmsg.DescribeGroupsResponseGroup {
	r := kmsg.NewPtrDescribeGroupsRequest()
	r.Version = version
	r.Groups = []string{name}
	return b.s.DescribeGroups(b.client(), r).Groups[0]
}

// state is the group's, as DescribeGroups gives it.
func (b *bench) state(name string) string { return b.describe(5, name).State }

func wantCode(t testing.TB, what string, got, want int16) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: error code %d, want %d", what, got, want)
	}
}

func named(id string) kmsg.LeaveGroupRequestMember {
	m := kmsg.NewLeaveGroupRequestMember()
	m.MemberID = id
	return m
}

func instanceMember(id, instance string) kmsg.LeaveGroupRequestMember {
	m := named(id)
	m.InstanceID = &instance
	return m
}

func (b *bench) deleteOffset(group string, partition int32) {
	b.t.Helper()
	r := kmsg.NewPtrOffsetDeleteRequest()
	r.Group = group
	r.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: "t1", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partition}}}}
	f := &future[*kmsg.OffsetDeleteResponse]{t: b.t, what: "OffsetDelete"}
	b.s.OffsetDelete(b.client(), r, f.set)
	b.settle()
	wantCode(b.t, "OffsetDelete", f.get().ErrorCode, 0)
}

// listed returns "name:state" for each group in the answer to ListGroups.
func (b *bench) listed() (groups []string) {
	b.t.Helper()
	resp := b.s.ListGroups(b.client(), kmsg.NewPtrListGroupsRequest())
	wantCode(b.t, "ListGroups", resp.ErrorCode, 0)
	for _, g := range resp.Groups {
		groups = append(groups, g.Group+":"+g.GroupState)
	}
	return groups
}

// liveKeys returns the number of keys in a partition whose last record is not a tombstone.
func (b *bench) liveKeys(partition int32) int {
	live := map[string]bool{}
	_, err := coordinator.Load(b.disk.Partition(OffsetsTopic, partition), func(key, value []byte) error {
		live[string(key)] = true
		if value == nil {
			delete(live, string(key))
		}
		return nil
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return len(live)
}
