package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
)

// Writer changes the objects of one partition in one leader epoch.
type Writer struct {
	Bucket
	Dir   string // see format.PartitionDir
	Epoch int32
	Key   format.KeyID
	// Commit sends the next pointer to the controller, and returns the current one afterwards. After an error it may still take effect.
	Commit func(context.Context, state.Pointer) (state.Pointer, error)
	// Wrote, if not nil, is given each manifest before its commit, so that readers need not load it.
	Wrote func(name string, m *format.Manifest)
	// PageObjects is the size of a page. 0 means 128, or the number of pages if that is more, so that the manifest stays small.
	PageObjects int

	// Retired has the objects that committed pointers have ceased to list. MayHaveOrphans is set if an edit has failed, and may have
	// left objects that only a sweep finds. The owner resets both.
	Retired        []string
	MayHaveOrphans bool
}

// ErrRefused means that the leader epoch has ended, or that the pointer has changed since it was read.
var ErrRefused = errors.New("the controller has not accepted the pointer")

// ErrManifestUnreadable means that neither copy of the current manifest can be read, so that no Edit is possible.
var ErrManifestUnreadable = errors.New("the list of the partition's objects cannot be read")

// Edit is one change of a pointer in progress.
type Edit struct {
	// Next is the pointer to commit. Commit sets the fields that come from the manifest.
	Next state.Pointer
	// Needs is the end that the pointer must reach to have the successors of the records that compaction has removed. Append sets it.
	Needs int64

	w        *Writer
	manifest *format.Manifest
	written  []string // the objects with records
	retired  []string
	orphans  bool // it retires objects whose names it does not know
}

// Change reads the manifest of the current pointer, lets f change it, and commits the result unless f has changed nothing.
func (w *Writer) Change(ctx context.Context, current state.Pointer, f func(*Edit) error) (state.Pointer, error) {
	m, err := w.ReadManifest(ctx, current.Manifest)
	if IsUnreadable(err) {
		err = fmt.Errorf("%w: %w", ErrManifestUnreadable, err)
	}
	if err != nil {
		return current, err
	}
	e := &Edit{Next: current, w: w, manifest: m}
	e.Next.Sequence++
	unchanged, hadOrphans := e.Next, w.MayHaveOrphans
	w.MayHaveOrphans = true
	err = f(e)
	changed := e.Next != unchanged || len(e.retired) > 0
	if err == nil && changed {
		e.retired = append(e.retired, current.Manifest, spareOf(current.Manifest))
		err = e.writeManifest(ctx)
	}
	if err != nil {
		// A sweep would keep these until a later edit succeeds, so each failure would take more space.
		_ = w.Delete(ctx, e.written)
	} else if changed {
		current, err = w.commit(ctx, current, e.Next)
	}
	if err == nil {
		w.Retired, w.MayHaveOrphans = append(w.Retired, e.retired...), hadOrphans || e.orphans
	}
	return current, err
}

// Replace commits a pointer that has the manifest of the current one, or none. It does not need the store.
func (w *Writer) Replace(ctx context.Context, current, next state.Pointer) (state.Pointer, error) {
	next.Sequence = current.Sequence + 1
	w.MayHaveOrphans = w.MayHaveOrphans || next.Manifest != current.Manifest
	return w.commit(ctx, current, next)
}

func (w *Writer) commit(ctx context.Context, current, next state.Pointer) (state.Pointer, error) {
	now, err := w.Commit(ctx, next)
	if err != nil {
		return current, err
	}
	if now.Sequence != next.Sequence || now.Manifest != next.Manifest || now.Serves != next.Serves {
		return now, ErrRefused
	}
	return now, nil
}

func (e *Edit) newName(kind format.Kind) string {
	return format.NewName(e.w.Dir, kind, e.w.Key, e.Next.Sequence, int64(e.w.Epoch))
}

func (e *Edit) putRecords(ctx context.Context, name string, data []byte) error {
	err := e.w.Store.Put(ctx, name, data)
	if err == nil {
		e.written = append(e.written, name)
	}
	return err
}

func (e *Edit) put(ctx context.Context, name string, m *format.Manifest) error {
	sealer, err := e.w.Keys.For(name)
	if err != nil {
		return err
	}
	return e.w.Store.Put(ctx, name, sealer.SealManifest(m))
}

func (e *Edit) writePage(ctx context.Context, objects []format.Object) (format.Page, error) {
	m := &format.Manifest{Objects: objects}
	p := format.Page{Name: e.newName(format.PageKind), Summary: m.Summary()}
	return p, e.put(ctx, p.Name, m)
}

func (e *Edit) writeManifest(ctx context.Context) error {
	m := e.manifest
	n := cmp.Or(e.w.PageObjects, max(128, len(m.Pages)))
	for len(m.Objects) >= n+n/4 { // the last ones may still be merged
		p, err := e.writePage(ctx, m.Objects[:n])
		if err != nil {
			return err
		}
		m.Pages, m.Objects = append(m.Pages, p), m.Objects[n:]
	}
	s, p := m.Summary(), &e.Next
	p.Manifest, p.Bytes, p.Objects, p.MaxTimestamp, p.Oldest, p.Key = "", s.Bytes, s.Count, s.MaxTimestamp, s.Oldest, ""
	if s.Count == 0 || s.Origin == format.NewOrigin(e.w.Dir, e.w.Key) {
		p.Key, p.Pin = e.w.Key, ""
	}
	if s.Count == 0 {
		return nil
	}
	p.Manifest = e.newName(format.ManifestKind)
	spare := make(chan error, 1)
	go func() { spare <- e.put(ctx, spareOf(p.Manifest), m) }()
	if err := errors.Join(e.put(ctx, p.Manifest, m), <-spare); err != nil {
		return err
	}
	if e.w.Wrote != nil {
		e.w.Wrote(p.Manifest, m)
	}
	return nil
}

// Expire drops the oldest objects, as long as they are below the start or expired accepts them, and raises the start above them.
// expired gets an object or a whole page, and the bytes that would remain without it.
func (e *Edit) Expire(ctx context.Context, expired func(s format.Summary, remaining int64) bool) error {
	m, remaining := e.manifest, e.manifest.Summary().Bytes
	drops := func(s format.Summary) bool {
		if s.Next > e.Next.Start && !expired(s, remaining-s.Bytes) {
			return false
		}
		remaining, e.Next.Start = remaining-s.Bytes, max(e.Next.Start, s.Next)
		e.Next.LocalFrom = max(e.Next.LocalFrom, e.Next.Start)
		return true
	}
	dropFrom := func(objects []format.Object) []format.Object {
		for len(objects) > 0 && drops(objects[0].Summary()) {
			e.retired, objects = append(e.retired, objects[0].Name), objects[1:]
		}
		return objects
	}
	for len(m.Pages) > 0 && drops(m.Pages[0].Summary) { // unread, so that a page that is lost expires too
		e.retired, m.Pages, e.orphans = append(e.retired, m.Pages[0].Name), m.Pages[1:], true
	}
	if len(m.Pages) == 0 {
		m.Objects = dropFrom(m.Objects)
		return nil
	}
	err := e.editPage(ctx, 0, func(objects []format.Object) ([]format.Object, error) { return dropFrom(objects), nil })
	if IsUnreadable(err) && e.orphans {
		return nil // the earlier pages go all the same
	}
	return err
}

// editPage replaces a page with the result of f, which must not modify its argument.
func (e *Edit) editPage(ctx context.Context, i int, f func([]format.Object) ([]format.Object, error)) error {
	m, old := e.manifest, e.manifest.Pages[i].Name
	page, err := e.w.ReadManifest(ctx, old)
	if err != nil {
		return err
	}
	objects, err := f(page.Objects)
	if err != nil || slices.Equal(objects, page.Objects) && format.KeyOf(old) == e.w.Key {
		return err
	}
	e.retired = append(e.retired, old)
	if len(objects) == 0 {
		m.Pages = slices.Delete(m.Pages, i, i+1)
		return nil
	}
	m.Pages[i], err = e.writePage(ctx, objects)
	return err
}
