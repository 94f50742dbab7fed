package due

import (
	"math/bits"
	"slices"
	"sort"
)

const chunkOffsets = 512

// chunk has a bit for each offset from base on.
type chunk struct {
	base  int64 // a multiple of chunkOffsets
	words [chunkOffsets / 64]uint64
}

func (c *chunk) len() (n int64) {
	for _, w := range c.words {
		n += int64(bits.OnesCount64(w))
	}
	return n
}

func (c *chunk) empty() bool { return c.words == [len(c.words)]uint64{} }

func (c *chunk) bit(offset int64) (word *uint64, mask uint64) {
	return &c.words[(offset-c.base)/64], 1 << (offset % 64)
}

// offsetSet is a set of offsets. It is fastest if they are added in ascending order.
type offsetSet struct {
	chunks  []chunk // in ascending order
	len     int64
	emptied int // chunks that have become empty since the last sweep
}

// find returns the index at which the chunk of an offset is, or belongs.
func (s *offsetSet) find(offset int64) (i int, found bool) {
	base, n := offset&^(chunkOffsets-1), len(s.chunks)
	if n == 0 || base > s.chunks[n-1].base {
		return n, false
	}
	// The guess is right if no later chunk is missing.
	if guess := int64(n-1) - (s.chunks[n-1].base-base)/chunkOffsets; guess >= 0 && s.chunks[guess].base == base {
		return int(guess), true
	}
	i = sort.Search(n, func(i int) bool { return s.chunks[i].base >= base })
	return i, s.chunks[i].base == base
}

func (s *offsetSet) has(offset int64) bool {
	i, found := s.find(offset)
	if !found {
		return false
	}
	word, mask := s.chunks[i].bit(offset)
	return *word&mask != 0
}

func (s *offsetSet) add(offset int64) {
	i, found := s.find(offset)
	if !found {
		s.chunks = slices.Insert(s.chunks, i, chunk{base: offset &^ (chunkOffsets - 1)})
	}
	if word, mask := s.chunks[i].bit(offset); *word&mask == 0 {
		*word |= mask
		s.len++
	}
}

func (s *offsetSet) remove(offset int64) {
	i, found := s.find(offset)
	if !found {
		return
	}
	word, mask := s.chunks[i].bit(offset)
	if *word&mask == 0 {
		return
	}
	*word &^= mask
	s.len--
	if s.chunks[i].empty() {
		if s.emptied++; s.emptied > len(s.chunks)/2 {
			*s = s.clone()
		}
	}
}

// clone returns a copy without empty chunks.
func (s *offsetSet) clone() offsetSet {
	c := offsetSet{chunks: make([]chunk, 0, max(len(s.chunks)-s.emptied, 0)), len: s.len}
	for i := range s.chunks {
		if !s.chunks[i].empty() {
			c.chunks = append(c.chunks, s.chunks[i])
		}
	}
	return c
}

// all yields the offsets in ascending order.
func (s *offsetSet) all(yield func(int64) bool) {
	for i := range s.chunks {
		for j, w := range s.chunks[i].words {
			for ; w != 0; w &= w - 1 {
				if !yield(s.chunks[i].base + int64(j*64+bits.TrailingZeros64(w))) {
					return
				}
			}
		}
	}
}

// firstBelow returns the lowest offset, or limit if none is below it.
func (s *offsetSet) firstBelow(limit int64) int64 {
	for offset := range s.all {
		return min(offset, limit)
	}
	return limit
}

// countBelow returns the number of offsets below limit.
func (s *offsetSet) countBelow(limit int64) (n int64) {
	i, found := s.find(limit)
	for j := range i {
		n += s.chunks[j].len()
	}
	if found {
		rest := s.chunks[i].from(limit)
		n += s.chunks[i].len() - rest.len()
	}
	return n
}

// removeBelow removes the offsets below limit, and returns their number.
func (s *offsetSet) removeBelow(limit int64) int64 {
	n := s.countBelow(limit)
	i, found := s.find(limit)
	if found {
		s.chunks[i] = s.chunks[i].from(limit)
	}
	s.chunks, s.len = s.chunks[i:], s.len-n
	return n
}

// from returns c without the offsets below one of its own.
func (c chunk) from(offset int64) chunk {
	clear(c.words[:(offset-c.base)/64])
	word, mask := c.bit(offset)
	*word &^= mask - 1
	return c
}
