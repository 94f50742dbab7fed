package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/store"
)

// Roots says which objects must stay. It comes from one image, in which the Writer's epoch has begun.
type Roots struct {
	Current state.Pointer
	// Saved has the manifests of all kept backups in the Writer's directory, each with the number of one such backup.
	Saved   map[Fingerprint]int64
	Pending bool // a backup is being made
}

// Fingerprint stands for a name in this process. A broker remembers one for each partition of each backup, so the names themselves
// would take too much memory.
type Fingerprint uint64

var fingerprintSeed = maphash.MakeSeed()

// FingerprintOf returns the Fingerprint of a name.
func FingerprintOf(name string) Fingerprint {
	return Fingerprint(maphash.String(fingerprintSeed, name))
}

// ErrBusy means that a sweep must be tried again later, because another one has the memory.
var ErrBusy = errors.New("another large sweep is in progress")

// Sweep deletes the objects of the partition that neither its pointer nor any backup lists. It reports whether others remain that
// the pointer does not list. It deletes nothing unless it can read all manifests.
func (w *Writer) Sweep(ctx context.Context, r Roots) (remain bool, err error) {
	if remain, err = w.sweep(store.WithListLimit(ctx, smallBytes), r); !errors.Is(err, store.ErrTooLarge) {
		return remain, err
	}
	if !largeSweep.TryAcquire(1) { // a wait would keep a worker from uploading
		return true, ErrBusy
	}
	defer largeSweep.Release(1)
	return w.sweep(store.WithListLimit(ctx, w.MaxBytes/3), r) // for the directory, the pointer and the backups
}

func (w *Writer) sweep(ctx context.Context, r Roots) (remain bool, _ error) {
	names, err := w.Store.List(ctx, w.Dir)
	if err != nil || len(names) == 0 {
		return false, err
	}
	current, err := w.Listed(ctx, r.Current)
	if err != nil {
		return false, err
	}
	if !slices.ContainsFunc(names, func(name string) bool { return !current[name] }) {
		return false, nil
	}
	saved, lastSaved, err := w.listedInBackups(ctx, r, names)
	if err != nil {
		return false, err
	}
	var garbage []string
	for _, name := range names {
		switch n := format.Numbers(name, 2); {
		case n == nil || current[name]:
		case saved[name]:
			remain = true
		case n[0] > r.Current.Sequence && n[1] >= int64(w.Epoch): // it may still be committed
			remain = true
		case r.Pending && n[0] > lastSaved: // the pending backup may have taken any pointer since the complete ones
			remain = true
		default:
			garbage = append(garbage, name)
		}
	}
	return remain, w.Delete(ctx, garbage)
}

// listedInBackups returns all that the backups list, given the names in the directory, and the highest sequence number of their manifests.
func (w *Writer) listedInBackups(ctx context.Context, r Roots, names []string) (listed map[string]bool, lastSequence int64, err error) {
	found := map[Fingerprint]string{}
	for _, name := range names {
		name = strings.Replace(name, spareKind, "."+string(format.ManifestKind)+".", 1)
		found[FingerprintOf(name)] = name
	}
	var pointers []state.Pointer
	for manifest, backup := range r.Saved {
		n := format.Numbers(found[manifest], 2)
		if n == nil {
			return nil, 0, fmt.Errorf("the manifest of backup %d in %s: %w", backup, w.Dir, store.ErrNotFound)
		}
		pointers, lastSequence = append(pointers, state.Pointer{Manifest: found[manifest]}), max(lastSequence, n[0])
	}
	listed, err = w.Listed(ctx, pointers...)
	return listed, lastSequence, err
}

// Delete deletes those of the named objects that are in the partition's directory.
func (w *Writer) Delete(ctx context.Context, names []string) error {
	g, deleting := errgroup.WithContext(ctx)
	g.SetLimit(4)
	for _, name := range names {
		if strings.HasPrefix(name, w.Dir) && deleting.Err() == nil {
			g.Go(func() error { return w.Store.Delete(deleting, name) })
		}
	}
	return cmp.Or(g.Wait(), ctx.Err())
}
