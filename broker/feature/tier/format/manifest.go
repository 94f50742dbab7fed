package format

import (
	"bytes"
	"encoding/json"
	"fmt"
	"sort"

	"millrace/segment/epoch"
)

// Manifest lists the objects of a partition by rising offsets: those of the pages, and then its own. A page has the same form, but
// only Objects. Neither is modified once it has been written.
type Manifest struct {
	Pages   []Page   `json:"pages,omitempty"`
	Objects []Object `json:"objects,omitempty"`
	Epochs  []Epoch  `json:"epochs,omitempty"` // the last leader epochs of the records
}

// Epoch is a leader epoch and its first offset.
type Epoch struct {
	Epoch       int32 `json:"epoch"`
	StartOffset int64 `json:"start"`
}

// Page describes a page.
type Page struct {
	Name string `json:"name"`
	Summary
}

// Summary describes a list of objects.
type Summary struct {
	Extent
	Count  int64  `json:"count"`
	TimeMs int64  `json:"time_ms"` // the highest
	Oldest Oldest `json:"oldest"`
	Origin Origin `json:"origin,omitempty"`
}

// Oldest has the fields of the first object that decide when it expires.
type Oldest struct {
	Base   int64 `json:"base"`
	Next   int64 `json:"next"`
	Bytes  int64 `json:"bytes"`
	TimeMs int64 `json:"time_ms"`
}

// Summary describes the object alone.
func (o Object) Summary() Summary {
	return Summary{o.Extent, 1, o.TimeMs, Oldest{o.Base, o.Next, o.Bytes, o.TimeMs}, OriginOf(o.Name)}
}

func (s *Summary) add(later Summary) {
	if s.Count == 0 {
		*s = later
		return
	}
	s.Next, s.Bytes, s.MaxTimestamp, s.Count = later.Next, s.Bytes+later.Bytes, max(s.MaxTimestamp, later.MaxTimestamp), s.Count+later.Count
	s.TimeMs = max(s.TimeMs, later.TimeMs)
	if s.Origin != later.Origin {
		s.Origin = ""
	}
}

// Summary describes all objects.
func (m *Manifest) Summary() (s Summary) {
	for _, p := range m.Pages {
		if OriginOf(p.Name) != p.Origin {
			p.Origin = ""
		}
		s.add(p.Summary)
	}
	for _, o := range m.Objects {
		s.add(o.Summary())
	}
	return s
}

// PagesFrom returns the pages that have offsets from the given one on, and ObjectsFrom likewise the objects.
func (m *Manifest) PagesFrom(offset int64) []Page {
	return m.Pages[sort.Search(len(m.Pages), func(i int) bool { return m.Pages[i].Next > offset }):]
}

func (m *Manifest) ObjectsFrom(offset int64) []Object {
	return m.Objects[sort.Search(len(m.Objects), func(i int) bool { return m.Objects[i].Next > offset }):]
}

// EpochCache returns the leader epochs in the form that can be searched.
func (m *Manifest) EpochCache() epoch.Cache {
	entries := make([]epoch.Entry, len(m.Epochs))
	for i, e := range m.Epochs {
		entries[i] = epoch.Entry(e)
	}
	return epoch.NewCache(entries)
}

// SealManifest returns the object of a manifest or a page.
func (s Sealer) SealManifest(m *Manifest) []byte {
	text, _ := json.Marshal(m) // cannot fail for strings and numbers
	return s.Seal(text, 0)
}

// maxExpansion is above the memory of any manifest, as a multiple of its text.
const maxExpansion = 3

// OpenManifest checks a manifest or a page, and overwrites data. The error matches ErrCorrupt or ErrUntrusted.
func (s Sealer) OpenManifest(data []byte) (*Manifest, error) {
	text, err := s.Open(data, 0)
	if err != nil {
		return nil, err
	}
	m, trusted := new(Manifest), true
	valid, next := DecodeJSON(bytes.NewReader(text), m, maxExpansion*int64(len(text))) == nil, int64(0)
	for _, p := range m.Pages {
		valid, next = valid && next <= p.Base && p.Base < p.Next && p.Count > 0, p.Next
		valid = valid && isKind(p.Name, PageKind) && !isKind(s.name, PageKind) // pages of pages could form a cycle
		trusted = trusted && Trusts(s.name, p.Name, PageKind)
	}
	for _, o := range m.Objects {
		valid, next = valid && next <= o.Base && o.Base < o.Next && 0 <= o.FooterBytes && o.FooterBytes < o.Bytes && o.Bytes <= maxObjectBytes, o.Next
		valid, trusted = valid && isKind(o.Name, LogKind), trusted && Trusts(s.name, o.Name, LogKind)
	}
	if !valid {
		return nil, s.corrupt(0)
	}
	if !trusted {
		return nil, fmt.Errorf("%s: %w", s.name, ErrUntrusted)
	}
	return m, nil
}
