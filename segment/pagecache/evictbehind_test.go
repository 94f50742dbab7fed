package pagecache

import (
	"testing"
	"time"
)

func TestBlocksFarBehindAReaderAreEvictedOnlyFromAFastDisk(t *testing.T) {
	const far = 3
	const size = (far + retainedBlocks + readerLagBlocks) * blockSize
	f := uncachedFile(t, size)
	for took, wantFar := range map[time.Duration]int64{fastBlockRead / 2: 0, 4 * fastBlockRead: far * blockSize / 4096} {
		var e evictor
		for off := int64(0); off < size; off += blockSize {
			if err := loadPages(int(f.Fd()), off, off+blockSize); err != nil {
				t.Fatal(err)
			}
			e.blockRead(descriptor(f.Fd()), off, took)
		}
		if n := pages(t, f, 0, far*blockSize); n != wantFar {
			t.Errorf("%v per block: %d pages far behind the reader, want %d", took, n, wantFar)
		}
		if have, want := pages(t, f, far*blockSize, size), int64(size-far*blockSize)/4096; have != want {
			t.Errorf("%v per block: %d of %d pages close behind the reader", took, have, want)
		}
	}
}

func TestDiskSpeedIsJudgedByMostOfTheRecentBlocks(t *testing.T) {
	const fast, slow = fastBlockRead / 2, 4 * fastBlockRead
	var e evictor
	for _, step := range []struct {
		name   string
		blocks int
		took   time.Duration
		want   bool
	}{
		{"nothing read", 0, 0, true},
		{"fast for long", 1000, fast, true},
		{"a few slow ones", speedVotes / 2, slow, true},
		{"slow for a while", speedVotes, slow, false},
		{"slow for long", 1000, slow, false},
		{"a few fast ones", speedVotes / 2, fast, false},
		{"fast for a while", speedVotes, fast, true},
	} {
		for range step.blocks {
			e.blockRead(nil, 0, step.took)
		}
		if got := e.speed >= 0; got != step.want {
			t.Errorf("%s: fast %v, want %v", step.name, got, step.want)
		}
	}
}
