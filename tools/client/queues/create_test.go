//go:build long

package queues

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/brokertest"
	"millrace/tools/client/admin"
	"millrace/tools/client/records"
)

// queueNode is a single node on which a test manages queues.
type queueNode struct {
	*testing.T
	addr   string
	client *kgo.Client
	manage *admin.Client
}

func startQueueNode(t *testing.T) *queueNode {
	t.Parallel()
	n := &queueNode{T: t, addr: brokertest.Start(t, nil).Addr}
	n.client = n.newClient()
	n.manage = admin.New(n.client, time.Minute)
	return n
}

func (n *queueNode) newClient(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(n.addr), kgo.MetadataMinAge(10*time.Millisecond), kgo.ProducerBatchMaxBytes(8<<20))...)
	n.must(err)
	n.Cleanup(client.Close)
	return client
}

func (n *queueNode) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func (n *queueNode) create(name string, s Settings, want Creation) {
	n.Helper()
	if got, err := Create(n.Context(), n.client, name, s, CreateOptions{Adopt: want == Adopted}); got != want || err != nil {
		n.Fatalf("create %s: got %q, %v; want %q", name, got, err, want)
	}
}

func (n *queueNode) describe(name string) Queue {
	n.Helper()
	q, err := Describe(n.Context(), n.client, name)
	n.must(err)
	return q
}

func (n *queueNode) wantSound(name string) Queue {
	n.Helper()
	q := n.describe(name)
	if len(q.Warnings) > 0 {
		n.Fatalf("queue %s has the warnings %q", name, q.Warnings)
	}
	return q
}

func (n *queueNode) wantRefusal(err error, code RefusalCode, text string) {
	n.Helper()
	if r, ok := errors.AsType[*Refusal](err); !ok || r.Code != code || !strings.Contains(r.Error(), text) {
		n.Fatalf("got the error %v; want %s with %q", err, code, text)
	}
}

func (n *queueNode) configure(scope admin.Scope, set ...string) {
	n.Helper()
	changes, err := scope.ParseChanges(set, nil)
	n.must(err)
	n.must(n.manage.AlterConfigs(n.Context(), scope, changes, false))
}

func (n *queueNode) createTopic(name string, configs ...string) {
	n.Helper()
	_, _, err := n.manage.CreateTopic(n.Context(), admin.NewTopic{Name: name, Partitions: 1, Replicas: 1, Configs: configs}, false)
	n.must(err)
}

func (n *queueNode) startAt(group, topic string, offset int64) {
	n.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	n.must(n.manage.Retry(n.Context(), func() error { return admin.SetStartOffsets(n.Context(), n.client, group, offsets) }))
}

func (n *queueNode) send(topic, value string) {
	n.Helper()
	n.must(n.client.ProduceSync(n.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
}

// work answers the next jobs of a queue as a worker that then leaves.
func (n *queueNode) work(name string, answer kgo.AckStatus) []*kgo.Record {
	n.Helper()
	worker := n.newClient(kgo.ShareGroup(name), kgo.ConsumeTopics(name), kgo.FetchMaxWait(50*time.Millisecond))
	defer worker.Close()
	ctx, cancel := context.WithTimeout(n.Context(), time.Minute)
	defer cancel()
	fetches := worker.PollFetches(ctx)
	n.must(fetches.Err())
	worker.MarkAcks(answer, fetches.Records()...)
	n.must(worker.FlushAcks(ctx))
	return fetches.Records()
}

// remains returns the topics, the groups and the owners of group configs that are not internal.
func (n *queueNode) remains() (names []string) {
	n.Helper()
	topics, err := kmsg.NewPtrMetadataRequest().RequestWith(n.Context(), n.client)
	n.must(err)
	for _, t := range topics.Topics {
		if !t.IsInternal {
			names = append(names, "topic "+*t.Topic)
		}
	}
	var groups kadm.ListedGroups
	n.must(n.manage.Retry(n.Context(), func() (err error) { groups, err = kadm.NewClient(n.client).ListGroups(n.Context()); return err }))
	for _, g := range groups.Groups() {
		names = append(names, "group "+g)
	}
	configs, err := (&kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}}).RequestWith(n.Context(), n.client)
	n.must(err)
	for _, r := range configs.ConfigResources {
		names = append(names, "configs "+r.Name)
	}
	slices.Sort(names)
	return names
}

func (n *queueNode) wantRemains(want ...string) {
	n.Helper()
	if got := n.remains(); !slices.Equal(got, want) {
		n.Fatalf("the cluster has %q; want %q", got, want)
	}
}

func settingsWith(change func(*Settings)) Settings {
	s := DefaultSettings()
	change(&s)
	return s
}

func TestARefusedSettingChangesNothing(t *testing.T) {
	n := startQueueNode(t)
	for want, change := range map[string]func(*Settings){
		"invalid attempts: this cluster allows 2 to 10": func(s *Settings) { s.Attempts = 11 },
		"invalid lock: this cluster allows":             func(s *Settings) { s.LockMs = 1 << 30 },
		"invalid filter":                                func(s *Settings) { s.Filter = "region =" },
		"invalid replicas":                              func(s *Settings) { s.Replicas = 2 },
		"invalid ordered":                               func(s *Settings) { s.Ordered, s.Priorities = true, true },
		"invalid backoff":                               func(s *Settings) { s.BackoffMs = s.MaxBackoffMs + 1 },
		"invalid max-job-bytes":                         func(s *Settings) { s.MaxJobBytes = 8 << 20 },
		"invalid ttl":                                   func(s *Settings) { s.TTLMs = -1 },
	} {
		_, err := Create(t.Context(), n.client, "jobs", settingsWith(change), CreateOptions{})
		n.wantRefusal(err, InvalidSetting, want)
	}
	for _, name := range []string{"a b", "__jobs", strings.Repeat("j", 246)} {
		_, err := Create(t.Context(), n.client, name, DefaultSettings(), CreateOptions{})
		n.wantRefusal(err, InvalidSetting, "invalid name")
	}
	n.wantRemains()

	n.create("jobs", DefaultSettings(), Created)
	before := n.wantSound("jobs").Settings
	_, err := Alter(t.Context(), n.client, "jobs", func(s *Settings) error { s.TTLMs, s.Partitions, s.Attempts = 1000, 2, 11; return nil }, AlterOptions{})
	n.wantRefusal(err, InvalidSetting, "invalid attempts")
	if after := n.describe("jobs").Settings; after != before {
		t.Errorf("the settings have changed from %+v to %+v", before, after)
	}
}

func TestAnInterruptedCreationLosesNoJobAndIsCompleted(t *testing.T) {
	for steps := range 4 {
		t.Run("", func(t *testing.T) {
			n := startQueueNode(t)
			n.configure(admin.Scope{Group: "jobs"}, "share.filter=FALSE") // left by an earlier group
			s := settingsWith(func(s *Settings) { s.Attempts, s.TTLMs = 3, 1<<30 })
			found, err := readParts(t.Context(), n.client, "jobs")
			n.must(err)
			p, err := planCreation(found, s)
			n.must(err)
			n.must(runSteps(t.Context(), p.steps(n.client)[:steps+1]))
			want := Created
			if slices.Contains(n.remains(), "topic jobs") {
				want = Completed
				n.send("jobs", "early")
				n.work("jobs", kgo.AckReject)
				if got := n.nextLetter(); string(got.Value) != "early" {
					t.Errorf("the dead letter has the value %q", got.Value)
				}
			}
			if got, err := Create(t.Context(), n.client, "jobs", s, CreateOptions{}); err != nil || got != want && got != Unchanged {
				t.Fatalf("got %q, %v", got, err)
			}
			if got := n.wantSound("jobs").Settings; len(got.differences(s)) > 0 {
				t.Errorf("the settings are %+v", got)
			}
		})
	}
}

func (n *queueNode) nextLetter() *kgo.Record {
	n.Helper()
	ctx, cancel := context.WithTimeout(n.Context(), time.Minute)
	defer cancel()
	fetches := n.newClient(kgo.ConsumeTopics("dlq.jobs"), kgo.FetchMaxWait(50*time.Millisecond)).PollFetches(ctx)
	n.must(fetches.Err())
	return fetches.Records()[0]
}

func TestOfConcurrentCreationsOneDecidesTheSettings(t *testing.T) {
	n := startQueueNode(t)
	errs := make([]error, 6)
	var calls sync.WaitGroup
	for i := range errs {
		client, s := n.newClient(), settingsWith(func(s *Settings) { s.Attempts = int64(2 + i%3) })
		calls.Go(func() { _, errs[i] = Create(t.Context(), client, "jobs", s, CreateOptions{}) })
	}
	calls.Wait()
	attempts := n.wantSound("jobs").Settings.Attempts
	for i, err := range errs {
		if int64(2+i%3) == attempts {
			n.must(err)
		} else {
			n.wantRefusal(err, QueueDiffers, "queue alter jobs --attempts=")
		}
	}
}

func TestATopicOrAGroupWithAnotherUseIsNotTakenOverSilently(t *testing.T) {
	n := startQueueNode(t)
	try := func(name string, adopt bool) error {
		_, err := Create(t.Context(), n.client, name, DefaultSettings(), CreateOptions{Adopt: adopt})
		return err
	}
	n.createTopic("jobs", "retention.ms=1h", "queue.features=index")
	n.send("jobs", "early")
	n.wantRefusal(try("jobs", false), NotAdopted, "--adopt")

	var offsets kadm.Offsets
	offsets.AddOffset("jobs", 0, 1, -1)
	n.must(n.manage.Retry(t.Context(), func() error { return kadm.NewClient(n.client).CommitAllOffsets(t.Context(), "billing", offsets) }))
	n.wantRefusal(try("billing", true), QueueConflict, "classic group")
	n.startAt("jobs", "jobs", 1)
	n.wantRefusal(try("jobs", true), QueueConflict, "skipped 1 record")
	n.wantRemains("group billing", "group jobs", "topic jobs")

	n.startAt("jobs", "jobs", 0)
	n.create("jobs", DefaultSettings(), Adopted)
	n.create("jobs", DefaultSettings(), Unchanged)
	n.wantSound("jobs")
	if got := n.work("jobs", kgo.AckAccept); string(got[0].Value) != "early" {
		t.Errorf("the first job is %q", got[0].Value)
	}
	n.wantRefusal(try("dlq.jobs", true), QueueConflict, "takes dead letters")
}

func TestTheLargestJobFitsIntoItsDeadLetter(t *testing.T) {
	n := startQueueNode(t)
	n.create("jobs", DefaultSettings(), Created)
	compressible := &kgo.Record{Topic: "jobs", Value: make([]byte, 2<<20)}
	if err := n.client.ProduceSync(t.Context(), compressible).FirstErr(); err == nil {
		t.Fatal("a job is accepted that exceeds the limit before compression")
	}
	_, err := Alter(t.Context(), n.client, "jobs", func(s *Settings) error { s.MaxJobBytes = 3 << 20; return nil }, AlterOptions{})
	n.must(err)
	job := &kgo.Record{Topic: "jobs", Key: []byte("k"), Value: make([]byte, 3<<20-200), Headers: []kgo.RecordHeader{{Key: "own"}}}
	rand.Read(job.Value)
	n.must(n.newClient().ProduceSync(t.Context(), job).FirstErr())
	n.work("jobs", kgo.AckReject)
	if got := n.nextLetter(); !bytes.Equal(got.Value, job.Value) || string(got.Key) != "k" || got.Headers[0].Key != "own" {
		t.Errorf("the dead letter has %d bytes, the key %q and the headers %q", len(got.Value), got.Key, got.Headers)
	}
	n.wantSound("jobs")
}

func TestAddedPartitionsGetStateWithoutMovingTheGroup(t *testing.T) {
	n := startQueueNode(t)
	n.createTopic("jobs")
	n.send("jobs", "done")
	n.configure(admin.Scope{Group: "jobs"}, "share.auto.offset.reset=earliest")
	n.work("jobs", kgo.AckAccept)
	n.must(n.manage.GrowTopic(t.Context(), "jobs", 3, false))
	n.must(EnsureGroup(t.Context(), n.client, "jobs", "jobs"))
	g, err := findGroup(t.Context(), n.client, "jobs")
	n.must(err)
	if first, added := g.Lookup("jobs", 0).Committed, g.Lookup("jobs", 2).Committed; first != 1 || added != 0 || len(g.Members) > 0 {
		t.Errorf("the group has the start offsets %v and %v, and the members %v", first, added, g.Members)
	}
}

func TestEachBrokenPartIsReportedAndRepaired(t *testing.T) {
	n := startQueueNode(t)
	n.create("jobs", settingsWith(func(s *Settings) { s.Attempts = 3 }), Created)
	topic, letters, group := admin.Scope{Topic: "jobs"}, admin.Scope{Topic: "dlq.jobs"}, admin.Scope{Group: "jobs"}
	for want, damage := range map[string]func(){
		"lacks the feature":    func() { n.configure(topic, "queue.features=delay") },
		"too small":            func() { n.configure(topic, "max.message.bytes=4MiB") },
		"deleted too early":    func() { n.configure(letters, consumedConfig+"=", "retention.ms=-1") },
		"aborted":              func() { n.configure(group, "share.isolation.level=read_uncommitted") },
		"no dead-letter topic": func() { n.configure(group, letterTopicConfig+"=") },
		"lack the content":     func() { n.configure(group, copyHeadersConfig+"=false") },
		"dlq.jobs does not":    func() { n.must(n.manage.DeleteTopics(t.Context(), "dlq.jobs")) },
		"not prepared":         func() { n.must(n.manage.GrowTopic(t.Context(), "jobs", 2, false)) },
		"group jobs does not":  func() { n.must(Deletion{}.removeGroup(n.manage, "jobs")(t.Context())) },
	} {
		damage()
		if got := n.describe("jobs").Warnings; len(got) != 1 || !strings.Contains(got[0].Problem, want) {
			t.Errorf("got the warnings %q; want one with %q", got, want)
		}
		_, err := Alter(t.Context(), n.client, "jobs", func(*Settings) error { return nil }, AlterOptions{Repair: true})
		n.must(err)
		if got := n.wantSound("jobs").Settings.Attempts; got != 3 {
			t.Errorf("the repair has set %d attempts", got)
		}
	}
	n.configure(topic, consumedConfig+"=jobs,mistyped")
	if got := n.describe("jobs").Warnings; len(got) != 1 || !strings.Contains(got[0].Problem, "group mistyped") {
		t.Errorf("got the warnings %q", got)
	}
}

func TestAnInterruptedDeletionIsCompletedAndANewQueueStartsClean(t *testing.T) {
	n := startQueueNode(t)
	for steps := range 5 {
		n.create("jobs", settingsWith(func(s *Settings) { s.Attempts = int64(2 + steps) }), Created)
		if q := n.wantSound("jobs"); q.Unfinished() != 0 || q.Dead != 0 {
			t.Fatalf("the new queue has %+v", q.Summary)
		}
		n.send("jobs", "fails")
		if got := n.work("jobs", kgo.AckReject); got[0].Offset != 0 || got[0].DeliveryCount() != 1 {
			t.Fatalf("the first job has the offset %d and %d deliveries", got[0].Offset, got[0].DeliveryCount())
		}
		n.nextLetter()
		n.must(records.Retry(t.Context(), func() error {
			var offsets kadm.Offsets
			offsets.AddOffset("dlq.jobs", 0, 0, -1)
			return records.CommitChecked(t.Context(), n.newClient(), RedriveGroup("dlq.jobs"), offsets)
		}))
		d, err := PlanDeletion(t.Context(), n.client, "jobs")
		n.must(err)
		n.must(runSteps(t.Context(), d.steps(n.client)[:steps]))
		_, err = Delete(t.Context(), n.client, "jobs", nil)
		n.must(err)
		n.wantRemains()
		n.client = n.newClient() // the old one knows the deleted topic's ID
	}
	_, err := Delete(t.Context(), n.client, "jobs", nil)
	n.wantRefusal(err, QueueNotFound, "no queue jobs")
}

func TestADeletionKeepsWhatHasAnotherUse(t *testing.T) {
	n := startQueueNode(t)
	n.create("jobs", DefaultSettings(), Created)
	_, err := Delete(t.Context(), n.client, "jobs", func(Deletion) error { return kerr.PolicyViolation })
	if err != kerr.PolicyViolation {
		t.Fatalf("a deletion that is not confirmed returns %v", err)
	}
	n.configure(admin.Scope{Group: "other"}, letterTopicConfig+"=dlq.jobs")
	_, err = PlanPurge(t.Context(), n.client, "jobs", true)
	n.wantRefusal(err, QueueConflict, "group other")
	_, err = Delete(t.Context(), n.client, "jobs", nil)
	n.must(err)
	n.wantRemains("configs other", "topic dlq.jobs")

	n.createTopic("orders")
	_, err = Delete(t.Context(), n.client, "orders", nil)
	n.wantRefusal(err, QueueNotFound, "not a queue")
	n.create("mail", DefaultSettings(), Created)
	n.startAt("mail", "orders", 0)
	_, err = Delete(t.Context(), n.client, "mail", nil)
	n.must(err)
	n.wantRemains("configs mail", "configs other", "group mail", "topic dlq.jobs", "topic dlq.mail", "topic orders")
}

func TestAQueueHasALagBeforeItsFirstReceive(t *testing.T) {
	n, s := startQueueNode(t), DefaultSettings()
	s.Filter = "KEY = 'wanted'"
	n.create("jobs", s, Created)
	n.must(n.client.ProduceSync(t.Context(), &kgo.Record{Topic: "jobs", Key: []byte("wanted")}, &kgo.Record{Topic: "jobs"}).FirstErr())
	groups, err := admin.DescribeGroups(t.Context(), n.client, "jobs")
	n.must(err)
	if g := groups["jobs"]; g.Lag != 1 || !slices.Equal(g.Topics(), []string{"jobs"}) {
		t.Errorf("the group has the lag %v in the topics %v, want 1 in jobs", g.Lag, g.Topics())
	}
}

func TestAnExistingDeadLetterTopicStopsLosingRecords(t *testing.T) {
	n := startQueueNode(t)
	n.createTopic("dlq.jobs", deadLettersConfig+"=true", "queue.features=ttl", "message.ttl.ms=1", "retention.ms=1h", "durability=async")
	n.createTopic("dlq.mail", deadLettersConfig+"=true", "cleanup.policy=compact")
	for _, name := range []string{"jobs", "mail"} {
		n.create(name, DefaultSettings(), Created)
		n.wantSound(name)
	}
	n.createTopic("source")
	n.createTopic("dlq.shown", "view.source=source", "view.filter=TRUE")
	_, err := Create(t.Context(), n.client, "shown", DefaultSettings(), CreateOptions{Adopt: true})
	n.wantRefusal(err, QueueConflict, "is a view")
}

func TestOneAlterationReplacesPrioritiesByOrderAndBack(t *testing.T) {
	n := startQueueNode(t)
	n.create("jobs", settingsWith(func(s *Settings) { s.Priorities = true }), Created)
	for _, ordered := range []bool{true, false} {
		n.send("jobs", "a")
		_, err := Alter(n.Context(), n.client, "jobs", func(s *Settings) error {
			s.Ordered, s.Priorities = ordered, !ordered
			return nil
		}, AlterOptions{})
		n.must(err)
		if s := n.describe("jobs").Settings; s.Ordered != ordered || s.Priorities == ordered {
			t.Fatalf("got the settings %+v", s)
		}
		n.drain("jobs", 1)
	}
}

func TestAQueueIsNeverTheDeadLetterTopicOfAnother(t *testing.T) {
	n := startQueueNode(t)
	wantRefused := func(name, text string) {
		t.Helper()
		for _, adopt := range []bool{false, true} {
			_, err := Create(t.Context(), n.client, name, DefaultSettings(), CreateOptions{Adopt: adopt})
			n.wantRefusal(err, QueueConflict, text)
		}
	}
	n.create("dlq.x", DefaultSettings(), Created)
	wantRefused("x", "is a queue itself")
	n.create("y", DefaultSettings(), Created)
	wantRefused("dlq.y", "takes dead letters")
	n.must(n.manage.DeleteTopics(t.Context(), "dlq.y"))
	wantRefused("dlq.y", "takes the dead letters of y")
}

func TestDeleteKeepsADeadLetterTopicThatIsAQueue(t *testing.T) {
	n := startQueueNode(t)
	n.create("x", DefaultSettings(), Created)
	n.configure(admin.Scope{Topic: "dlq.x"}, consumedConfig+"=dlq.x,"+RedriveGroup("dlq.x"))
	_, err := PlanPurge(t.Context(), n.client, "x", true)
	n.wantRefusal(err, QueueConflict, "is a queue itself")
	_, err = Delete(t.Context(), n.client, "x", nil)
	n.must(err)
	if left := n.remains(); !slices.Contains(left, "topic dlq.x") || slices.Contains(left, "topic x") {
		t.Errorf("the cluster has %q", left)
	}
}

func TestAQueueCannotHaveTheNameOfARedriveGroup(t *testing.T) {
	_, err := Create(t.Context(), nil, RedriveGroup("dlq.x"), DefaultSettings(), CreateOptions{})
	(&queueNode{T: t}).wantRefusal(err, InvalidSetting, RedriveGroup(""))
}
