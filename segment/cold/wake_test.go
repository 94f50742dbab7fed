package cold

import (
	"testing"
	"time"
)

func TestWhatAReaderHasPassedLongAgoIsGivenUp(t *testing.T) {
	const gone = 3
	const size = (gone + wakeBlocks + passedBlocks) * blockSize
	f := chilled(t, size)
	var w wake
	for off := int64(0); off < size; off += blockSize {
		if err := loadPages(int(f.Fd()), off, off+blockSize); err != nil {
			t.Fatal(err)
		}
		w.reach(descriptor(f.Fd()), off)
	}
	if n := pages(t, f, 0, gone*blockSize); n != 0 {
		t.Errorf("%d pages far behind the reader", n)
	}
	if have, want := pages(t, f, gone*blockSize, size), int64(size-gone*blockSize)/4096; have != want {
		t.Errorf("%d of %d pages close behind the reader", have, want)
	}
}

func TestPaceGoesByMostOfTheLastBlocks(t *testing.T) {
	const quick, slow = quickBlock / 2, 4 * quickBlock
	var p pace
	for _, step := range []struct {
		name   string
		blocks int
		took   time.Duration
		want   bool
	}{
		{"nothing read", 0, 0, true},
		{"quick for long", 1000, quick, true},
		{"a few slow ones", paceMemory / 2, slow, true},
		{"slow for a while", paceMemory, slow, false},
		{"slow for long", 1000, slow, false},
		{"a few quick ones", paceMemory / 2, quick, false},
		{"quick for a while", paceMemory, quick, true},
	} {
		for range step.blocks {
			p.count(step.took)
		}
		if p.quick() != step.want || p.allowsBlock() != step.want {
			t.Errorf("%s: quick %v, want %v", step.name, p.quick(), step.want)
		}
	}
}

// Beside steady commits a slow disk gets no blocks, by which alone it could be found quick again.
func TestASlowDiskIsTriedAgainWithOneBlock(t *testing.T) {
	p := pace{lead: -paceMemory, last: time.Now().Add(-2 * paceStale)}
	if first, second := p.allowsBlock(), p.allowsBlock(); !first || second {
		t.Fatalf("blocks allowed: %v, %v; want the first only", first, second)
	}
	if p.count(quickBlock); !p.quick() {
		t.Error("still slow after a quick block")
	}
}
