package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"millrace/broker/feature/tier/archive"
	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/tiers"
)

const (
	// verifyTime is how long one request starts further checks.
	verifyTime  = 10 * time.Second
	maxProblems = 100
)

// verification is one request to verify a backup.
type verification struct {
	bucket   archive.Bucket
	deep     bool
	deadline time.Time
	checks   errgroup.Group

	mu      sync.Mutex
	outcome tiers.Outcome
	lost    map[Partition]state.Offsets
}

// extent is the offsets of a partition that one manifest lists.
type extent struct {
	Partition
	topic    string
	manifest string
	state.Offsets
}

func extentsOf(s *state.Snapshot) (all []extent) {
	for _, t := range s.Topics {
		for i, p := range t.Partitions {
			id := Partition{t.ID, int32(i)}
			all = append(all, extent{id, t.Name, p.Manifest, state.Offsets{From: p.Start, UpTo: p.End}})
			if p.Tail != "" {
				all = append(all, extent{id, t.Name, p.Tail, state.Offsets{From: p.End, UpTo: p.TailEnd}})
			}
		}
	}
	return all
}

func (s *Service) verify(ctx context.Context, c tiers.Command) (tiers.Outcome, error) {
	name, snapshot, err := s.choose(ctx, c)
	if err == nil {
		err = s.checkNotExpiring(ctx, name)
	}
	if err != nil {
		return tiers.Outcome{}, err
	}
	v := &verification{bucket: s.Bucket, deep: c.Deep, deadline: time.Now().Add(verifyTime), lost: map[Partition]state.Offsets{}}
	v.checks.SetLimit(8)
	var next *tiers.Cursor
	all := slices.DeleteFunc(extentsOf(snapshot), func(x extent) bool { return c.Topic != "" && x.topic != c.Topic || excludes(c, x.topic) })
	for at, offset := max(c.Cursor.Partition, 0), c.Cursor.Offset; at < len(all) && next == nil && err == nil; at, offset = at+1, 0 {
		if offset, err = v.extent(ctx, all[at], max(offset, all[at].From)); offset < all[at].UpTo {
			next = &tiers.Cursor{Partition: at, Offset: offset}
		}
	}
	err = cmp.Or(err, v.checks.Wait())
	v.outcome.Backups, v.outcome.Next = []tiers.Backup{Describe(name)}, next
	if s.predatesKey(name) {
		v.outcome.Warnings = []string{predatesKeyWarning}
	}
	if err == nil && clusterOf(name) == state.OwnerOf(s.Image()).Dir {
		var lost []state.Suspicion
		for p, offsets := range v.lost {
			lost = append(lost, state.Suspicion{TopicID: p.TopicID, Index: p.Index, Offsets: offsets})
		}
		if len(v.outcome.Problems) > 0 {
			s.FoundUnreadable()
		}
		err = s.suspect(ctx, lost)
	}
	return v.outcome, err
}

// suspect makes the leaders upload again what they can, so that later backups do not reuse lost objects.
func (s *Service) suspect(ctx context.Context, all []state.Suspicion) error {
	for some := range slices.Chunk(all, maxPerFlush) {
		if err := s.Change(ctx, state.Change{Suspect: some}); err != nil {
			return err
		}
	}
	return nil
}

// Distrust makes the cluster check all of its objects, cancels the pending backup, and forgets the backups that the store lacks.
func (s *Service) Distrust(ctx context.Context) error {
	im := s.Image()
	var all []state.Suspicion
	for _, t := range im.Topics() {
		for i := 0; i < len(t.Partitions) && state.HasObjects(im, t.ID); i++ {
			all = append(all, state.Suspicion{TopicID: t.ID.String(), Index: int32(i), Offsets: state.Offsets{UpTo: math.MaxInt64}})
		}
	}
	names, err := s.Bucket.Store.List(ctx, backupsDir(state.OwnerOf(im).Dir))
	if err != nil {
		return err
	}
	var gone state.Change
	for _, b := range state.Backups(im) {
		if !slices.Contains(names, b.Name) {
			gone.Drop = append(gone.Drop, b.Number)
		}
	}
	return errors.Join(s.suspect(ctx, all), s.Change(ctx, state.Change{Cancel: state.RoundsOf(im).Last}), s.Change(ctx, gone))
}

// note turns an error that is about an object into a problem, and returns any other.
func (v *verification) note(x extent, from, upTo int64, err error) error {
	if !archive.IsUnreadable(err) {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.outcome.Problems) < maxProblems {
		v.outcome.Problems = append(v.outcome.Problems, fmt.Sprintf("%s-%d, offsets %d to %d: %v", x.topic, x.Index, from, upTo-1, err))
	}
	if archive.IsLost(err) {
		v.lost[x.Partition] = v.lost[x.Partition].Including(state.Offsets{From: from, UpTo: upTo})
	}
	return nil
}

// extent starts the checks of the objects from offset on, and returns how far it has come.
func (v *verification) extent(ctx context.Context, x extent, offset int64) (int64, error) {
	if offset >= x.UpTo || time.Now().After(v.deadline) {
		return offset, nil
	}
	m, err := v.bucket.ReadManifest(ctx, x.manifest)
	if err != nil {
		return x.UpTo, v.note(x, offset, x.UpTo, err)
	}
	for _, page := range m.PagesFrom(offset) {
		listed, err := v.bucket.ReadManifest(ctx, page.Name)
		if err == nil && listed.Summary().Next < page.Next { // the cursor would never pass it
			err = fmt.Errorf("%s lacks objects: %w", page.Name, format.ErrCorrupt)
		}
		if err != nil {
			if err = v.note(x, page.Base, page.Next, err); err != nil {
				return offset, err
			}
			offset = page.Next
		} else if offset = v.objects(ctx, x, listed, offset); offset < page.Next {
			return offset, nil
		}
	}
	if offset = v.objects(ctx, x, m, offset); len(m.ObjectsFrom(offset)) > 0 {
		return offset, nil
	}
	if offset < x.UpTo {
		return x.UpTo, v.note(x, offset, x.UpTo, fmt.Errorf("%s lists no object for them: %w", x.manifest, format.ErrCorrupt))
	}
	return x.UpTo, nil
}

func (v *verification) objects(ctx context.Context, x extent, m *format.Manifest, offset int64) int64 {
	for _, o := range m.ObjectsFrom(offset) {
		v.checks.Go(func() error { return v.note(x, o.Base, o.Next, v.bucket.Check(ctx, o, v.deep)) })
		v.outcome.Objects, v.outcome.Bytes, offset = v.outcome.Objects+1, v.outcome.Bytes+o.Bytes, o.Next
		if time.Now().After(v.deadline) {
			break
		}
	}
	return offset
}
