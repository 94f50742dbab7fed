package avro

import (
	"encoding/binary"
	"math"
	"unicode/utf8"
)

// cursor reads the parts of Avro's binary encoding. A method that reports false has set the failure, or has made steps negative.
type cursor struct {
	data  []byte
	at    int
	steps int // left in the budget
	failure
}

func (c *cursor) truncated() bool { return c.fail("the data ends too early") }

// small reads a number from 0 to 63, if one comes next. Most lengths and indexes are such numbers, and this method is inlined.
func (c *cursor) small() (int64, bool) {
	if c.at >= len(c.data) || c.data[c.at]&0x81 != 0 {
		return 0, false
	}
	c.at++
	return int64(c.data[c.at-1] >> 1), true
}

func (c *cursor) long() (int64, bool) {
	var u uint64
	for i, b := range c.data[c.at:] {
		if i == binary.MaxVarintLen64-1 && b > 1 {
			return 0, c.fail("a number has more than 64 bits")
		}
		u |= uint64(b&0x7f) << (7 * i & 63)
		if b < 0x80 {
			c.at += i + 1
			return int64(u>>1) ^ -int64(u&1), true
		}
	}
	return 0, c.truncated()
}

func (c *cursor) int() (int64, bool) {
	if n, ok := c.small(); ok {
		return n, true
	}
	start := c.at
	n, ok := c.long()
	if ok && (n != int64(int32(n)) || c.at-start > binary.MaxVarintLen32) {
		return 0, c.fail("an int has more than 32 bits")
	}
	return n, ok
}

// index reads the index of one of count symbols or branches.
func (c *cursor) index(count int, of string) (int, bool) {
	i, ok := c.int()
	if ok && uint64(i) >= uint64(count) {
		return 0, c.fail("the index %d is not one of the %d %s", i, count, of)
	}
	return int(i), ok
}

func (c *cursor) boolean() (value, ok bool) {
	b, ok := c.fixed(1)
	if ok && b[0] > 1 {
		return false, c.fail("a boolean is %d, not 0 or 1", b[0])
	}
	return ok && b[0] == 1, ok
}

func (c *cursor) fixed(size int) ([]byte, bool) {
	if size > len(c.data)-c.at {
		return nil, c.truncated()
	}
	c.at += size
	return c.data[c.at-size : c.at], true
}

func (c *cursor) bytes() ([]byte, bool) {
	size, ok := c.small()
	if !ok {
		if size, ok = c.long(); !ok {
			return nil, false
		}
	}
	if left := len(c.data) - c.at; uint64(size) > uint64(left) {
		return nil, c.fail("the length is %d, and %d bytes are left", size, left)
	}
	c.at += int(size)
	return c.data[c.at-int(size) : c.at], true
}

func (c *cursor) string() ([]byte, bool) {
	text, ok := c.bytes()
	c.steps -= len(text) / 8
	if !utf8.Valid(text) {
		return nil, c.fail("a string is not valid UTF-8")
	}
	return text, ok
}

// block is the state of an array or a map, which is a series of blocks of items.
type block struct {
	left  int64 // items
	end   int64 // where the block ends, or 0 if it has not declared its size
	ended bool  // the last block was read
}

// next reports whether an item follows. If none does, b.ended tells whether all is well.
func (c *cursor) next(b *block) bool {
	if b.left == 0 && !c.nextBlock(b) {
		return false
	}
	b.left--
	return true
}

func (c *cursor) nextBlock(b *block) bool {
	// A reader that skips the field relies on the size.
	if b.end != 0 && b.end != int64(c.at) {
		return c.fail("a block of items does not have the size that it declares")
	}
	count, ok := c.long()
	if count >= 0 {
		*b = block{left: count, ended: ok && count == 0}
		return count > 0
	}
	size, ok := c.long()
	if ok && (count == math.MinInt64 || uint64(size) > uint64(len(c.data)-c.at)) {
		return c.fail("a block of items declares the count %d and the size %d", count, size)
	}
	*b = block{left: -count, end: int64(c.at) + size}
	return ok
}

// atEnd checks that no data is left.
func (c *cursor) atEnd() bool {
	return c.at == len(c.data) || c.fail("%d bytes follow the end of the value", len(c.data)-c.at)
}
