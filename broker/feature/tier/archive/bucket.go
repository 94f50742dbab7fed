package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sync/semaphore"

	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/store"
)

// Bucket reads and writes the objects of package format.
type Bucket struct {
	Store store.Store
	Keys  *format.Keys
	// MaxBytes is the memory of a decoded backup. The limits of all other objects and of sweeps are fractions of it.
	MaxBytes int64
}

// Many reads and sweeps run at once, and the store decides how large they are. In a process, only one of each may exceed smallBytes.
var largeRead, largeSweep = semaphore.NewWeighted(1), semaphore.NewWeighted(1)

const smallBytes = 2 * format.ChunkBytes

// inTurn calls f, which reads the given number of bytes.
func inTurn(ctx context.Context, bytes int64, f func() error) error {
	if bytes > smallBytes {
		if err := largeRead.Acquire(ctx, 1); err != nil {
			return err
		}
		defer largeRead.Release(1)
	}
	return f()
}

// ReadWhole passes an object of unknown size to open. The error matches store.ErrTooLarge if it has maxBytes or more.
func (b Bucket) ReadWhole(ctx context.Context, name string, maxBytes int64, open func(format.Sealer, []byte) error) error {
	read := func(limit int64) error {
		sealer, data, err := b.GetChunk(ctx, name, format.Chunk{Extent: format.Extent{Bytes: limit}})
		switch {
		case err != nil:
			return err
		case int64(len(data)) == limit:
			return fmt.Errorf("%s: %w", name, store.ErrTooLarge)
		}
		return open(sealer, data)
	}
	if err := read(smallBytes / 4); !errors.Is(err, store.ErrTooLarge) { // the decoded form takes the rest
		return err
	}
	return inTurn(ctx, maxBytes, func() error { return read(maxBytes) })
}

// maxIndexBytes bounds a manifest, a page and a footer.
func (b Bucket) maxIndexBytes() int64 { return max(b.MaxBytes/16, 2*smallBytes) }

// maxRangeBytes allows for the objects of a broker with more memory, and for one that ends with the largest batch that this one accepts.
func (b Bucket) maxRangeBytes() int64 { return max(b.MaxBytes/2, 72<<20) }

// IsUnreadable reports whether an error is about the object, so that a retry is of no use until an operator acts.
func IsUnreadable(err error) bool {
	return IsLost(err) || errors.Is(err, format.ErrNoKey) || errors.Is(err, store.ErrTooLarge)
}

// IsLost reports whether an error says that the object is missing or corrupt.
func IsLost(err error) bool {
	return errors.Is(err, store.ErrNotFound) || errors.Is(err, format.ErrCorrupt)
}

// spareKind takes the place of the kind in the name of a manifest's second copy.
const spareKind = ".spare."

// spareOf returns the name of a manifest's second copy. Without one, the loss of one object would hide all records of a partition.
// It returns "" for any other object.
func spareOf(name string) string {
	before, after, found := strings.Cut(name, "."+string(format.ManifestKind)+".")
	if !found {
		return ""
	}
	return before + spareKind + after
}

// ReadManifest returns a manifest or a page. That of the empty name is empty.
func (b Bucket) ReadManifest(ctx context.Context, name string) (*format.Manifest, error) {
	if name == "" {
		return new(format.Manifest), nil
	}
	var m *format.Manifest
	err := b.ReadWhole(ctx, name, b.maxIndexBytes(), func(s format.Sealer, data []byte) (err error) {
		m, err = s.OpenManifest(data)
		return err
	})
	if IsUnreadable(err) && spareOf(name) != "" {
		if m, spareErr := b.ReadManifest(ctx, spareOf(name)); !errors.Is(spareErr, store.ErrNotFound) {
			return m, spareErr
		}
	}
	return m, err
}

// ReadFooter returns the chunks of an object.
func (b Bucket) ReadFooter(ctx context.Context, o format.Object) (chunks []format.Chunk, err error) {
	if o.FooterBytes > b.maxIndexBytes() {
		return nil, fmt.Errorf("%s: %w", o.Name, store.ErrTooLarge)
	}
	footer := format.Chunk{Position: o.Bytes - o.FooterBytes, Extent: format.Extent{Bytes: o.FooterBytes}}
	err = inTurn(ctx, o.FooterBytes, func() error {
		sealer, unit, err := b.GetChunk(ctx, o.Name, footer)
		if err == nil {
			chunks, err = sealer.OpenFooter(o, unit)
		}
		return err
	})
	return chunks, err
}

// GetChunk returns a range of the named object as it is stored, and the Sealer that opens it. All reads of content pass through here.
func (b Bucket) GetChunk(ctx context.Context, name string, c format.Chunk) (s format.Sealer, unit []byte, err error) {
	if c.Bytes > b.maxRangeBytes() {
		return s, nil, fmt.Errorf("%s: %w", name, store.ErrTooLarge)
	}
	if s, err = b.Keys.For(name); err == nil && c.Bytes > 0 {
		unit, err = b.Store.Get(ctx, name, c.Position, c.Bytes)
	}
	return s, unit, err
}

// ReadChunk returns the checked content of a chunk of the named object.
func (b Bucket) ReadChunk(ctx context.Context, name string, c format.Chunk) (*format.Records, error) {
	sealer, unit, err := b.GetChunk(ctx, name, c)
	if err != nil {
		return nil, err
	}
	return sealer.OpenChunk(c, unit)
}

// Check reads the end of an object, or with deep all of it.
func (b Bucket) Check(ctx context.Context, o format.Object, deep bool) error {
	chunks, err := b.ReadFooter(ctx, o)
	for i := 0; i < len(chunks) && err == nil && (deep || o.FooterBytes == 0); i++ {
		err = inTurn(ctx, chunks[i].Bytes, func() error {
			_, err := b.ReadChunk(ctx, o.Name, chunks[i])
			return err
		})
	}
	return err
}

// Listed returns the names of some pointers' manifests, and of all that they list. It has the limit of a listing.
func (b Bucket) Listed(ctx context.Context, pointers ...state.Pointer) (map[string]bool, error) {
	names, pending, size := map[string]bool{}, []string{}, 0
	add := func(name string) (isNew bool) {
		known := names[name]
		if !known {
			names[name], size = true, size+len(name)+store.NameBytes
		}
		return !known
	}
	for _, p := range pointers {
		pending = append(pending, p.Manifest, p.Tail)
	}
	for ; len(pending) > 0; pending = pending[1:] {
		names[pending[0]], names[spareOf(pending[0])] = true, true
		m, err := b.ReadManifest(ctx, pending[0])
		if err := cmp.Or(err, store.CheckListBytes(ctx, pending[0], size)); err != nil {
			return nil, fmt.Errorf("list the objects: %w", err)
		}
		for _, p := range m.Pages {
			if add(p.Name) {
				pending = append(pending, p.Name)
			}
		}
		for _, o := range m.Objects {
			add(o.Name)
		}
	}
	return names, nil
}
