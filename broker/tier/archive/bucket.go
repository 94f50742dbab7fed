package archive

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"millrace/broker/tier/format"
	"millrace/broker/tier/state"
	"millrace/broker/tier/store"
)

// Bucket reads and writes the objects of package format.
type Bucket struct {
	Store store.Store
	Keys  *format.Keys
}

// IsUnreadable reports whether an error is about the object, so that a retry is of no use until an operator acts.
func IsUnreadable(err error) bool {
	return IsLost(err) || errors.Is(err, format.ErrNoKey)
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
	sealer, err := b.Keys.For(name)
	if err != nil {
		return nil, err
	}
	var m *format.Manifest
	data, err := b.Store.Get(ctx, name, 0, 0)
	if err == nil {
		m, err = sealer.OpenManifest(data)
	}
	if IsUnreadable(err) && spareOf(name) != "" {
		return b.ReadManifest(ctx, spareOf(name))
	}
	return m, err
}

// ReadFooter returns the chunks of an object.
func (b Bucket) ReadFooter(ctx context.Context, o format.Object) ([]format.Chunk, error) {
	sealer, err := b.Keys.For(o.Name)
	var unit []byte
	if err == nil && o.FooterBytes > 0 {
		unit, err = b.Store.Get(ctx, o.Name, o.Bytes-o.FooterBytes, o.FooterBytes)
	}
	if err != nil {
		return nil, err
	}
	return sealer.OpenFooter(o, unit)
}

// GetChunk returns a chunk of the named object as it is stored, and the Sealer that opens it.
func (b Bucket) GetChunk(ctx context.Context, name string, c format.Chunk) (s format.Sealer, unit []byte, err error) {
	if s, err = b.Keys.For(name); err == nil {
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
		_, err = b.ReadChunk(ctx, o.Name, chunks[i])
	}
	return err
}

// Listed returns the names of some pointers' manifests, and of all that they list.
func (b Bucket) Listed(ctx context.Context, pointers ...state.Pointer) (map[string]bool, error) {
	names, pending := map[string]bool{}, []string{}
	for _, p := range pointers {
		pending = append(pending, p.Manifest, p.Tail)
	}
	for ; len(pending) > 0; pending = pending[1:] {
		names[pending[0]], names[spareOf(pending[0])] = true, true
		m, err := b.ReadManifest(ctx, pending[0])
		if err != nil {
			return nil, fmt.Errorf("list the objects: %w", err)
		}
		for _, p := range m.Pages {
			if !names[p.Name] {
				names[p.Name], pending = true, append(pending, p.Name)
			}
		}
		for _, o := range m.Objects {
			names[o.Name] = true
		}
	}
	return names, nil
}
