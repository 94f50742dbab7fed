package slab

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"
)

func TestHugePagesNeedHighThroughput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(4 * ChunkSize)
		defer p.Close()
		held, content := p.Get(Large), bytes.Repeat([]byte("kept"), Large.Bytes()/4)
		defer held.Release()
		copy(held.Bytes(), content)
		const slabs = 20
		onHugePages := func(filled int, every time.Duration) (n int) {
			for range slabs {
				time.Sleep(every)
				s := p.Get(Large)
				if s.chunk.huge {
					n++
				}
				p.Filled(filled)
				p.Park(s)
			}
			return n
		}
		if n := onHugePages(1000, 0); n != 0 {
			t.Errorf("many logs with a record each: %d slabs on huge pages", n)
		}
		if n := onHugePages(1<<20, 50*time.Millisecond); n != 0 {
			t.Errorf("20 MB/s: %d slabs on huge pages", n)
		}
		if n := onHugePages(1<<20, 5*time.Millisecond); n < slabs-highThroughputBytes>>20 {
			t.Errorf("200 MB/s after that: %d of %d slabs on huge pages", n, slabs)
		}
		if same := bytes.Equal(held.Bytes(), content); !held.chunk.huge || !same {
			t.Errorf("a slab in use meanwhile: on a huge page %v, with its bytes %v", held.chunk.huge, same)
		}
	})
}
