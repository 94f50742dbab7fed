package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/feature/tier/tiers"
	"millrace/broker/meta"
	"millrace/net/wait"
)

// Partition names a partition.
type Partition struct {
	TopicID string `json:"topic_id"`
	Index   int32  `json:"index"`
}

// FlushRequest asks for the upload of the records that some partitions have when an attempt first names them.
type FlushRequest struct {
	Number     int64       `json:"number"`
	Attempt    string      `json:"attempt"`
	Partitions []Partition `json:"partitions"`
	// Coordinators, if set, asks only for FlushAnswer.Committing of these partitions of the transaction log.
	Coordinators []int32 `json:"coordinators,omitempty"`
}

// FlushAnswer has the partitions that are uploaded, and the reason why one of the others is not.
type FlushAnswer struct {
	Flushed []Flushed `json:"flushed,omitempty"`
	Problem string    `json:"problem,omitempty"`
	// Committing has the producers whose commits still lack markers, for the partitions of the transaction log that the broker serves.
	Committing map[int32][]int64 `json:"committing,omitempty"`
	// HoldUntilMs is that of the broker's metadata; see state.Rounds.
	HoldUntilMs int64 `json:"hold_until_ms,omitempty"`
}

// Flushed is a partition in a backup.
type Flushed struct {
	Partition
	Pointer state.Pointer `json:"pointer"`
}

// maxPerFlush keeps the messages small.
const maxPerFlush = 2000

func (s *Service) begin(ctx context.Context, full bool) (o tiers.Outcome, err error) {
	r := state.RoundsOf(s.Image())
	if state.OwnerOf(s.Image()).Key == format.Plain && len(s.Image().ScramCredentials()) > 0 {
		o.Warnings = []string{"the backup is not encrypted, and holds the users' password hashes; set remote.storage.key.file"}
	}
	o.Begun, o.Joined = r.Last, r.Pending
	if r.Pending {
		return o, nil
	}
	o.Begun++
	err = s.Change(ctx, state.Change{Begin: o.Begun, Full: full})
	o.Joined = full && !state.RoundsOf(s.Image()).Full // a continuous one has come first
	return o, err
}

// Progress describes the backup that this broker is making, or returns nil.
func (s *Service) Progress() *tiers.Progress { return s.progress.Load() }

// Interval returns the time between continuous backups, or -1. They begin with the first topic. A cluster that awaits its restore
// would otherwise make an empty backup, which the restore would then choose.
func Interval(im *meta.Image) time.Duration {
	if !state.HasBackups(im) && state.UserTopics(im) == 0 {
		return -1
	}
	return tierconfig.StoreOf(im.Config).BackupInterval
}

// Step begins a backup if one is due, and makes the one that is pending. It returns when that is complete or cancelled, however
// long that takes.
func (s *Service) Step(ctx context.Context) error {
	im := s.Image()
	r, interval := state.RoundsOf(im), Interval(im)
	if age := s.NowMs() - r.BeganMs; !r.Pending && interval > 0 && (age >= interval.Milliseconds() || age < 0) {
		return s.Change(ctx, state.Change{Begin: r.Last + 1})
	}
	if !r.Pending {
		s.progress.Store(nil)
		return nil
	}
	a := &attempt{Service: s, number: r.Last}
	err := a.run(ctx)
	if errors.Is(err, errCancelled) {
		return nil
	}
	if err != nil {
		a.report(err.Error())
	}
	return err
}

var errCancelled = errors.New("the backup is no longer pending")

// attempt is one broker's work on a backup.
type attempt struct {
	*Service
	number int64
	id     string

	mu      sync.Mutex
	total   int
	flushed map[Partition]Flushed
}

func holdsSchemas(t *meta.Topic) bool { return t.Name == meta.Schemas }

func deletesFinished(t *meta.Topic) bool { return len(t.Config.ConsumedGroups) > 0 }

func topicsWhere(im *meta.Image, fits func(*meta.Topic) bool) []*meta.Topic {
	return slices.DeleteFunc(slices.Clone(im.Topics()), func(t *meta.Topic) bool { return !fits(t) })
}

func (a *attempt) run(ctx context.Context) error {
	recoveryMs := a.NowMs()
	if err := a.awaitCommits(ctx); err != nil {
		return err
	}
	positions, err := a.flushPositions(ctx)
	if err != nil {
		return err
	}
	im := a.Image()
	others := topicsWhere(im, func(t *meta.Topic) bool {
		return !state.HoldsPositions(t) && t.Name != meta.TransactionState && !holdsSchemas(t)
	})
	a.total = 0
	for _, t := range slices.Concat(positions, others) {
		a.total += len(t.Partitions)
	}
	if err := a.flush(ctx, others); err != nil {
		return err
	}
	registry := topicsWhere(a.Image(), holdsSchemas) // last, so that the backup has the schema of every record
	for _, t := range registry {
		a.total += len(t.Partitions)
	}
	if err := a.flush(ctx, registry); err != nil {
		return err
	}
	others = append(others, registry...)
	snapshot, latest := describeCluster(im), a.Image()
	for _, t := range slices.Concat(positions, others) {
		saved := describeTopic(im, t)
		if later := latest.TopicByID(t.ID); later != nil { // the records may rely on a config that was set meanwhile
			saved = describeTopic(latest, later)
		}
		for i := 0; i < len(t.Partitions) && !t.IsView(); i++ {
			if f, ok := a.flushed[Partition{saved.ID, int32(i)}]; ok {
				saved.Partitions = append(saved.Partitions, f.Pointer)
			}
		}
		if t.IsView() || len(saved.Partitions) == len(t.Partitions) { // otherwise it was deleted meanwhile
			snapshot.Topics = append(snapshot.Topics, saved)
		}
	}
	return a.finish(ctx, snapshot, recoveryMs)
}

func (a *attempt) finish(ctx context.Context, snapshot *state.Snapshot, recoveryMs int64) error {
	im := a.Image()
	o, b := state.OwnerOf(im), state.Backup{Number: a.number, CreatedMs: a.NowMs(), RecoveryMs: recoveryMs}
	b.Name = format.NewName(backupsDir(o.Dir), format.BackupKind, o.Key, b.Number, b.CreatedMs, b.RecoveryMs)
	for _, t := range state.DeletedTopics(im) {
		b.LacksTopics = b.LacksTopics || t.Until == 0 || t.Until >= a.number
	}
	sealer, err := a.Bucket.Keys.For(b.Name)
	if err := cmp.Or(err, checkExtents(b.Name, snapshot)); err != nil { // a leader may have learned of the first key before this broker
		return err
	}
	encoded := state.Encode(snapshot)
	if _, err := a.decode(encoded); err != nil {
		return fmt.Errorf("a broker with this one's memory could not restore the backup: %w", err)
	}
	if err := a.Bucket.Store.Put(ctx, b.Name, sealer.Seal(encoded, 0)); err != nil {
		return err
	}
	if err := a.Change(ctx, state.Change{Finish: &b}); err != nil {
		return err
	}
	if tierconfig.StoreOf(im.Config).BackupInterval < 0 || len(state.Backups(im)) == 0 {
		a.Logger.Info("backup complete", "number", b.Number, "topics", len(snapshot.Topics), "recovery_point", time.UnixMilli(recoveryMs).UTC())
	}
	return nil
}

func (a *attempt) isCancelled(im *meta.Image) bool {
	r := state.RoundsOf(im)
	return r.Last != a.number || !r.Pending
}

// flush asks the leaders until all partitions of the topics are uploaded or deleted.
func (a *attempt) flush(ctx context.Context, topics []*meta.Topic) error {
	for {
		im, problem, byLeader := a.Image(), "", map[int32][]Partition{}
		if a.isCancelled(im) {
			return errCancelled
		}
		for _, t := range topics {
			now, id := im.TopicByID(t.ID), t.ID.String()
			for i := 0; now != nil && !t.IsView() && i < len(t.Partitions); i++ {
				p, leader := Partition{id, int32(i)}, now.Partitions[i].Leader
				if _, done := a.flushed[p]; !done {
					byLeader[leader] = append(byLeader[leader], p)
				}
			}
		}
		if len(byLeader) == 0 {
			return nil
		}
		if n := len(byLeader[-1]); n > 0 {
			problem = fmt.Sprintf("%d partitions have no leader", n)
		}
		delete(byLeader, -1)
		before := len(a.flushed)
		a.report(cmp.Or(a.ask(ctx, byLeader), problem))
		if len(a.flushed) == before && !wait.Sleep(ctx.Done(), wait.GridInterval) {
			return ctx.Err()
		}
	}
}

// ask sends one request to each leader, and returns one of their problems.
func (a *attempt) ask(ctx context.Context, byLeader map[int32][]Partition) (problem string) {
	var asking sync.WaitGroup
	for broker, partitions := range byLeader {
		asking.Go(func() {
			answer, err := a.Flush(ctx, broker, FlushRequest{Number: a.number, Attempt: a.id, Partitions: partitions[:min(len(partitions), maxPerFlush)]})
			a.mu.Lock()
			defer a.mu.Unlock()
			for _, f := range answer.Flushed {
				a.flushed[f.Partition] = f
			}
			if err != nil {
				answer.Problem = err.Error()
			}
			if answer.Problem != "" {
				problem = fmt.Sprintf("broker %d: %.1000s", broker, answer.Problem)
			}
		})
	}
	asking.Wait()
	return problem
}

func (a *attempt) report(problem string) {
	a.progress.Store(&tiers.Progress{Number: a.number, Partitions: a.total, Done: len(a.flushed), Problem: problem})
}

// asText returns configs as UTF-8. JSON would make three bytes of each invalid one, and the values could become too long to restore.
func asText(configs map[string]string) map[string]string {
	valid := maps.Clone(configs)
	for key, value := range configs {
		valid[key] = strings.ToValidUTF8(value, "?")
	}
	return valid
}

// describeTopic returns a topic without its partitions.
func describeTopic(im *meta.Image, t *meta.Topic) state.SavedTopic {
	saved := state.SavedTopic{Name: t.Name, ID: t.ID.String(), Overrides: asText(t.Overrides), Inherited: map[string]string{}}
	saved.UncleanEpochs = map[int32]int32{}
	for i, p := range t.Partitions {
		saved.Replicas, saved.LeaderEpoch = max(saved.Replicas, int16(len(p.Target()))), max(saved.LeaderEpoch, p.LeaderEpoch)
		if p.UncleanEpoch > 0 {
			saved.UncleanEpochs[int32(i)] = p.UncleanEpoch
		}
	}
	for _, e := range config.TopicEntries(im.Config, t.Overrides) {
		if _, set := t.Overrides[e.Name]; !set && e.Value != nil && *e.Value != im.Config.Table().TopicOption(e.Name).Default &&
			!t.IsView() {
			saved.Inherited[e.Name] = *e.Value
		}
	}
	return saved
}

// describeCluster returns a snapshot without topics.
func describeCluster(im *meta.Image) *state.Snapshot {
	s := &state.Snapshot{Groups: map[string]map[string]string{}, NextProducerID: im.NextProducerID}
	s.BrokerConfigs = maps.Clone(im.Overrides(meta.Resource{Type: meta.BrokerResource}))
	maps.DeleteFunc(s.BrokerConfigs, func(key, _ string) bool {
		return meta.IsSecretConfig(im.Config.Table(), meta.BrokerResource, key)
	})
	for _, name := range im.Resources(meta.GroupResource) {
		s.Groups[strings.ToValidUTF8(name, "?")] = asText(im.Overrides(meta.Resource{Type: meta.GroupResource, Name: name}))
	}
	im.ACLs().Each(func(r *meta.AccessControlEntryRecord) { s.ACLs = append(s.ACLs, r.ACL) })
	for _, u := range im.ScramCredentials() {
		s.Users = append(s.Users, state.SavedUser{Name: u.Name, Mechanism: u.Mechanism, Salt: u.Salt, StoredKey: u.StoredKey, ServerKey: u.ServerKey, Iterations: u.Iterations})
	}
	for _, entity := range im.Quotas().Entities() {
		values := map[string]float64{}
		for key, value := range im.Quotas().Of(entity) {
			values[key] = min(value, math.MaxFloat64) // JSON has no infinity
		}
		s.Quotas = append(s.Quotas, state.SavedQuota{Entity: entity, Values: values})
	}
	return s
}
