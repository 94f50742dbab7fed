package cache

import (
	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
)

// TimeBoundMs returns a time at or before which the first stored record from an offset on was written, or 0 or less if it knows none.
// It loads nothing, so the bound is the closest that the pointer and the manifests in memory give.
func (c *Cache) TimeBoundMs(p state.Pointer, offset int64) int64 {
	if offset >= p.End {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.timeBoundMs(p.Manifest, p.Oldest, p.MaxTimestamp, offset)
}

// timeBoundMs searches a manifest or a page, given its first object and its highest time. c.mu must be held.
func (c *Cache) timeBoundMs(name string, first format.Oldest, highestMs, offset int64) int64 {
	if offset < first.Next {
		return first.TimeMs
	}
	e := c.entries[key{name, indexPosition}]
	if e == nil || e.phase == loading || e.phase == failed {
		return highestMs
	}
	m := e.value.(*format.Manifest)
	if pages := m.PagesFrom(offset); len(pages) > 0 {
		return c.timeBoundMs(pages[0].Name, pages[0].Oldest, pages[0].TimeMs, offset)
	}
	if objects := m.ObjectsFrom(offset); len(objects) > 0 {
		return objects[0].TimeMs
	}
	return highestMs
}
