package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/segment"
)

// Pass is the progress of one scan over a partition's objects, which takes several calls of Rewrite. The zero value is its start.
type Pass struct {
	Offset int64 // the objects below it have been visited
	Done   bool
	// Skipped is the error of the first object or page that could not be read, and so was not copied.
	Skipped error
}

func (p *Pass) skip(x format.Extent, err error) {
	if p.Skipped == nil {
		p.Skipped = fmt.Errorf("offsets %d to %d: %w", x.Base, x.Next-1, err)
	}
}

// Rewrite copies about maxBytes of the objects that have an old key, or that are still in the directory of a restored backup. An
// unreadable object is uploaded again from the log. If the log lacks its records, the object is left as it is for a later pass.
// The caller must discard the changes to pass unless the edit is committed.
func (e *Edit) Rewrite(ctx context.Context, log Log, maxBytes int64, pass *Pass) (err error) {
	m, own := e.manifest, format.NewOrigin(e.w.Dir, e.w.Key)
	rewrite := func(objects []format.Object) (_ []format.Object, err error) {
		objects = slices.Clone(objects)
		for i := 0; i < len(objects) && maxBytes > 0 && err == nil; i++ {
			o := objects[i]
			if o.Next > pass.Offset && format.OriginOf(o.Name) != own {
				maxBytes -= max(o.Bytes, format.ChunkBytes)
				objects[i], err = e.copyObject(ctx, o)
			}
			if IsUnreadable(err) && e.isLocal(log, o) {
				objects[i], err = e.uploadAgain(ctx, log, o)
			}
			if IsUnreadable(err) || errors.Is(err, segment.ErrCorrupt) {
				pass.skip(o.Extent, err)
				err = nil
			}
			pass.Offset = max(pass.Offset, o.Next)
		}
		return objects, err
	}
	i := slices.IndexFunc(m.Pages, func(p format.Page) bool {
		return p.Next > pass.Offset && (p.Origin != own || format.OriginOf(p.Name) != own)
	})
	if i < 0 {
		m.Objects, err = rewrite(m.Objects)
		if pass.Done = maxBytes > 0; pass.Done && pass.Skipped == nil {
			e.retired = append(e.retired, "") // at least the manifest is written again
		}
	} else if err = e.editPage(ctx, i, rewrite); IsUnreadable(err) {
		pass.skip(m.Pages[i].Extent, err)
		pass.Offset, err = m.Pages[i].Next, nil
	}
	return err
}

// Repair reads the suspect objects whose records the log still has, up to about maxBytes, and uploads the unreadable ones again.
func (e *Edit) Repair(ctx context.Context, log Log, maxBytes int64) (err error) {
	m, suspect := e.manifest, &e.Next.Suspect
	suspect.From = max(suspect.From, log.LogStartOffset())
	repair := func(objects []format.Object) (_ []format.Object, err error) {
		objects = slices.Clone(objects)
		for i := 0; i < len(objects) && maxBytes > 0 && err == nil; i++ {
			o := objects[i]
			if o.Next > suspect.From && o.Base < suspect.UpTo && e.isLocal(log, o) {
				maxBytes -= max(o.Bytes, format.ChunkBytes)
				if err = e.w.Check(ctx, o, true); IsUnreadable(err) {
					objects[i], err = e.uploadAgain(ctx, log, o)
				}
			}
			if errors.Is(err, segment.ErrCorrupt) { // the log cannot help
				err = nil
			}
			suspect.From = max(suspect.From, o.Next)
		}
		return objects, err
	}
	if pages := m.PagesFrom(suspect.From); len(pages) == 0 {
		m.Objects, err = repair(m.Objects)
	} else if err = e.editPage(ctx, len(m.Pages)-len(pages), repair); IsUnreadable(err) {
		suspect.From, err = pages[0].Next, nil
	}
	if suspect.From >= min(suspect.UpTo, m.Summary().Next) {
		*suspect = state.Offsets{}
	}
	return err
}

// isLocal reports whether the log has all records of an object that are not deleted.
func (e *Edit) isLocal(log Log, o format.Object) bool {
	return e.Next.Start < o.Next && log.LogStartOffset() <= max(o.Base, e.Next.Start)
}

// uploadAgain returns an object with the same offsets, made from the log.
func (e *Edit) uploadAgain(ctx context.Context, log Log, o format.Object) (format.Object, error) {
	sealer, err := e.w.Keys.For(e.newName(format.LogKind))
	if err != nil {
		return o, err
	}
	b := format.NewBuilder(sealer, o.Base, int(min(o.Bytes, e.w.maxRangeBytes())))
	for b.Next() < o.Next {
		before := b.Next()
		if _, err := addChunk(b, Upload{Log: log, UpTo: o.Next}, max(before, e.Next.Start)); err != nil || b.Next() == before {
			return o, errors.Join(errors.New("the log does not have the records of an unreadable object"), err)
		}
	}
	again, data := b.Finish(o.TimeMs)
	if err := e.putRecords(ctx, again.Name, data); err != nil {
		return o, err
	}
	e.retired = append(e.retired, o.Name)
	return again, nil
}

// copyObject returns the copy of an object in the Writer's directory and with its key, or after an error the object itself.
func (e *Edit) copyObject(ctx context.Context, o format.Object) (format.Object, error) {
	to, err := e.w.Keys.For(e.newName(format.LogKind))
	if err != nil {
		return o, err
	}
	from, data, err := e.w.GetChunk(ctx, o.Name, format.Chunk{Extent: o.Extent})
	if err != nil {
		return o, err
	}
	copied, err := format.Reseal(o, data, from, to)
	if err == nil {
		err = e.putRecords(ctx, copied.Name, data)
	}
	if err != nil {
		return o, err
	}
	e.retired = append(e.retired, o.Name)
	return copied, nil
}
