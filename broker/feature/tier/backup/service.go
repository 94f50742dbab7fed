package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/semaphore"

	"millrace/broker/feature/tier/archive"
	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/store"
	"millrace/broker/feature/tier/tiers"
	"millrace/broker/meta"
	"millrace/net/wire"
)

// Options configures a Service. The fields are like those of tier.Options.
type Options struct {
	Bucket archive.Bucket
	Image  func() *meta.Image
	Change func(context.Context, state.Change) error
	// Flush asks the leader of some partitions. It returns within seconds, with the results that there are so far.
	Flush func(ctx context.Context, broker int32, q FlushRequest) (FlushAnswer, error)
	// FoundUnreadable is called when a verification of one of this cluster's backups has found a problem.
	FoundUnreadable func()
	NowMs, ExpiryMs func() int64
	Logger          *slog.Logger
}

// Service is the backups of one cluster, as one broker sees them.
type Service struct {
	Options
	progress atomic.Pointer[tiers.Progress] // of the backup that Step is making
	pinned   atomic.Value                   // see Pinned

	// These bound the number of backups in memory.
	commands *semaphore.Weighted // of 1
	decoding sync.Mutex

	loading *semaphore.Weighted        // of 1; guards loaded
	loaded  map[string][]savedManifest // by the name of the backup

	expiry struct { // owned by the caller of Expire
		pinned   map[int64]pinnedBackup // by number
		listedAt time.Time              // when the store was last searched for backups and pins that the metadata lacks
		pinsAt   time.Time
	}
}

type pinnedBackup struct {
	pin       string
	recheckAt time.Time
}

// New returns a Service.
func New(o Options) *Service {
	s := &Service{Options: o, commands: semaphore.NewWeighted(1), loading: semaphore.NewWeighted(1), loaded: map[string][]savedManifest{}}
	s.expiry.pinned = map[int64]pinnedBackup{}
	return s
}

func refuse(code *kerr.Error, format string, args ...any) error {
	return &wire.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// Run carries out a command other than Claim.
func (s *Service) Run(ctx context.Context, c tiers.Command) (o tiers.Outcome, err error) {
	if c.Verb == tiers.Verify || c.Verb == tiers.Restore {
		if err := s.commands.Acquire(ctx, 1); err != nil {
			return o, err
		}
		defer s.commands.Release(1)
	}
	switch c.Verb {
	case tiers.Begin:
		return s.begin(ctx, c.Full)
	case tiers.Verify:
		return s.verify(ctx, c)
	case tiers.Restore:
		return s.restore(ctx, c)
	case tiers.SkipLost:
		return o, s.Change(ctx, state.Change{SkipLost: true})
	case tiers.Delete:
		return s.delete(ctx, c)
	case tiers.List:
		names, err := s.list(ctx)
		for _, name := range names {
			o.Backups = append(o.Backups, Describe(name))
		}
		if trusts := s.trust(); slices.ContainsFunc(names, func(name string) bool { return !trusts(name) }) {
			o.Warnings = []string{"the store has unencrypted backups that this cluster has not made; anybody could have, so it refuses them"}
		}
		return o, err
	}
	return o, refuse(kerr.InvalidRequest, "unknown command %.20q", c.Verb)
}

func backupsDir(cluster string) string { return cluster + "/backups/" }
func clusterOf(name string) string     { return path.Dir(path.Dir(name)) }

// Describe returns what the name of a backup says. The number is 0 if it is not that of a backup.
func Describe(name string) (b tiers.Backup) {
	if n := format.Numbers(name, 3); n != nil && !strings.HasSuffix(name, store.TemporarySuffix) {
		b = tiers.Backup{Directory: clusterOf(name), Number: n[0], CreatedMs: n[1], RecoveryMs: n[2]}
	}
	if key := format.KeyOf(name); key != format.Plain {
		b.Key = string(key)
	}
	return b
}

// list returns the names of the backups of all clusters, by cluster and number. The metadata decides which this cluster has, apart
// from newer ones: those were made before its disks were set back, or by a copy of it.
func (s *Service) list(ctx context.Context) (all []string, _ error) {
	im := s.Image()
	for _, b := range state.Backups(im) {
		all = append(all, b.Name)
	}
	dirs, err := s.Bucket.Store.List(ctx, "")
	size := 0
	for _, dir := range dirs {
		var names []string
		if err == nil && strings.HasSuffix(dir, "/") {
			names, err = s.Bucket.Store.List(ctx, backupsDir(strings.TrimSuffix(dir, "/")))
		}
		known := int64(0)
		if dir == state.OwnerOf(im).Dir+"/" {
			known = state.RoundsOf(s.Image()).Last
		}
		for _, name := range names {
			if Describe(name).Number > known {
				all, size = append(all, name), size+len(name)+store.NameBytes
			}
		}
		err = cmp.Or(err, store.CheckListBytes(ctx, backupsDir("*"), size))
	}
	slices.Sort(all)
	return all, err
}

// candidates returns the backups of one cluster that fit the selection of a command, newest first.
func (s *Service) candidates(ctx context.Context, c tiers.Command) ([]string, error) {
	names, err := s.list(ctx)
	if err != nil {
		return nil, err
	}
	sel, own := c.Selection, state.OwnerOf(s.Image()).Dir
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return clusterOf(name) == own })
	switch {
	case sel.Cluster != "":
	case c.Verb == tiers.Restore && c.Topic == "" && len(others) > 0 && state.UserTopics(s.Image()) == 0:
		names = others // a new cluster may have made a backup before its restore
	case len(others) < len(names):
		sel.Cluster = own
	}
	var clusters []string
	names = slices.DeleteFunc(names, func(name string) bool {
		return sel.Cluster != "" && clusterOf(name) != sel.Cluster && !strings.HasPrefix(name, sel.Cluster+".")
	})
	for _, name := range names {
		clusters = append(clusters, clusterOf(name))
	}
	switch clusters = slices.Compact(clusters); {
	case len(clusters) == 0:
		return nil, refuse(kerr.ResourceNotFound, "the store has no backup of %.100s; see `millrace backup list`", cmp.Or(sel.Cluster, "any cluster"))
	case len(clusters) > 1:
		return nil, refuse(kerr.InvalidRequest, "the store has backups of several clusters; choose one with --cluster: %.1000s", strings.Join(clusters, ", "))
	}
	oldest, newest := Describe(names[0]), Describe(names[len(names)-1])
	names = slices.DeleteFunc(names, func(name string) bool {
		b := Describe(name)
		return sel.Number != 0 && b.Number != sel.Number || sel.UntilMs != 0 && b.CreatedMs > sel.UntilMs
	})
	if len(names) == 0 {
		return nil, refuse(kerr.ResourceNotFound, "no backup of %s fits; it has some from number %d to %d, and the oldest is from %s", oldest.Directory,
			oldest.Number, newest.Number, time.UnixMilli(oldest.CreatedMs).UTC().Format(time.RFC3339))
	}
	slices.Reverse(names)
	return names, nil
}

// encrypts reports whether the cluster or this broker has a key. Each may have one before the other.
func (s *Service) encrypts() bool {
	return s.Bucket.Keys.Current() != format.Plain || cmp.Or(state.OwnerOf(s.Image()).Key, format.Plain) != format.Plain
}

// trust returns a function that reports whether the named backup may be read.
func (s *Service) trust() func(name string) bool {
	encrypts, own := s.encrypts(), sync.OnceValue(func() []state.Backup { return state.Backups(s.Image()) })
	return func(name string) bool {
		return !encrypts || format.Trusts("", name, format.BackupKind) ||
			slices.ContainsFunc(own(), func(b state.Backup) bool { return b.Name == name })
	}
}

// predatesKey reports whether a trusted backup is from before the cluster began to encrypt. The metadata proves only its name.
func (s *Service) predatesKey(name string) bool {
	return format.KeyOf(name) == format.Plain && s.encrypts()
}

var errUntrusted = errors.New("it is not encrypted, so anybody with access to the store could have made it; if you know that it is " +
	"genuine, restore it on a cluster without remote.storage.key.file, and set that afterwards")

// read is the only way to the content of a backup.
func (s *Service) read(ctx context.Context, name string) (snapshot *state.Snapshot, _ error) {
	if !s.trust()(name) {
		return nil, errUntrusted
	}
	err := s.Bucket.ReadWhole(ctx, name, s.Bucket.MaxBytes/2, func(sealer format.Sealer, data []byte) (err error) {
		if data, err = sealer.Open(data, 0); err != nil {
			return err
		}
		snapshot, err = s.decode(data)
		if err != nil {
			return fmt.Errorf("%s: %w, or is for a larger broker: %v", name, format.ErrCorrupt, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return snapshot, checkExtents(name, snapshot)
}

func (s *Service) decode(data []byte) (*state.Snapshot, error) {
	s.decoding.Lock()
	defer s.decoding.Unlock()
	return state.Decode[state.Snapshot](data, s.Bucket.MaxBytes)
}

// checkExtents returns an error unless the named backup may have the pointers of a snapshot.
func checkExtents(name string, snapshot *state.Snapshot) error {
	for _, x := range extentsOf(snapshot) {
		if x.From < 0 || x.From > x.UpTo || x.manifest != "" && !format.Trusts(name, x.manifest, format.ManifestKind) {
			return fmt.Errorf("%s, at the topic %.249s: %w", name, x.topic, format.ErrCorrupt)
		}
	}
	return nil
}

// RootsOf returns what a sweep of a partition must keep. It reads the backups that this broker has not read yet.
func (s *Service) RootsOf(ctx context.Context, im *meta.Image, topic meta.ID, index int32) (archive.Roots, error) {
	r := archive.Roots{Current: state.PointerOf(im, topic, index), Pending: state.RoundsOf(im).Pending}
	r.Saved = map[archive.Fingerprint]int64{}
	if err := s.loading.Acquire(ctx, 1); err != nil {
		return r, err
	}
	defer s.loading.Release(1)
	dir, kept := archive.FingerprintOf(format.PartitionDir(state.OwnerOf(im).Dir, topic.String(), index)), map[string]bool{}
	for _, b := range state.Backups(im) {
		manifests, err := s.manifestsOf(ctx, b.Name)
		if err != nil {
			return r, fmt.Errorf("read backup %d: %w", b.Number, err)
		}
		i := sort.Search(len(manifests), func(i int) bool { return manifests[i].dir >= dir })
		for ; i < len(manifests) && manifests[i].dir == dir; i++ {
			r.Saved[manifests[i].name] = b.Number
		}
		kept[b.Name] = true
	}
	maps.DeleteFunc(s.loaded, func(name string, _ []savedManifest) bool { return !kept[name] })
	return r, nil
}

// savedManifest is a manifest that a backup names.
type savedManifest struct{ dir, name archive.Fingerprint }

// manifestsOf returns the manifests of a backup, sorted by directory. The caller must hold s.loading.
func (s *Service) manifestsOf(ctx context.Context, name string) ([]savedManifest, error) {
	if manifests, known := s.loaded[name]; known {
		return manifests, nil
	}
	snapshot, err := s.read(ctx, name)
	if err != nil {
		return nil, err
	}
	var manifests []savedManifest
	for _, x := range extentsOf(snapshot) {
		if x.manifest != "" {
			dir := path.Dir(x.manifest) + "/"
			manifests = append(manifests, savedManifest{archive.FingerprintOf(dir), archive.FingerprintOf(x.manifest)})
		}
	}
	slices.SortFunc(manifests, func(a, b savedManifest) int { return cmp.Compare(a.dir, b.dir) })
	s.loaded[name] = manifests
	return manifests, nil
}
