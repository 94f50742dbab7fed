package crccopy

import (
	"bytes"
	"hash/crc32"
	"math/rand/v2"
	"testing"

	"golang.org/x/sys/unix"
)

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// checkCopy copies src[split:] to position at of a buffer, after src[:split] was added to the checksums.
func checkCopy(t *testing.T, src []byte, split, at int) {
	t.Helper()
	var s Sums
	s.Add(src[:split])
	got := make([]byte, at+len(src)+blockBytes)
	want := bytes.Clone(got)
	s.Copy(got[at:], src[split:])
	copy(want[at:], src[split:])
	if !bytes.Equal(got, want) {
		t.Fatalf("%d bytes from %d to %d: wrong copy", len(src)-split, split, at)
	}
	if c, i := crc32.Checksum(src, castagnoli), crc32.ChecksumIEEE(src); s.Castagnoli != c || s.IEEE != i {
		t.Fatalf("%d bytes from %d to %d: %08x and %08x, want %08x and %08x", len(src)-split, split, at, s.Castagnoli, s.IEEE, c, i)
	}
}

func TestEveryLengthAndAlignmentAgreesWithTheStandardLibrary(t *testing.T) {
	src := randomBytes(1 << 20)
	for n := range 10 * blockBytes {
		for split := range 17 {
			checkCopy(t, src[:split+n], split, (n+split)%blockBytes)
		}
	}
	checkCopy(t, src, 4097, 3)
}

func TestCopyStaysWithinItsMemory(t *testing.T) {
	page := unix.Getpagesize()
	mem, err := unix.Mmap(-1, 0, 5*page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(mem)
	for guard := 0; guard < 5; guard += 2 {
		if err := unix.Mprotect(mem[guard*page:][:page], unix.PROT_NONE); err != nil {
			t.Fatal(err)
		}
	}
	src, dst := mem[page:2*page], mem[3*page:4*page]
	var s Sums
	for from := range page + 1 {
		s.Copy(dst[from:], src[from:])
	}
}

func TestCopyRefusesAShortDestination(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	new(Sums).Copy(make([]byte, 1023, 1024), make([]byte, 1024))
}

// BenchmarkCopy copies batches of 16 KiB from memory that is not in the CPU cache.
func BenchmarkCopy(b *testing.B) {
	const size = 16 << 10
	src, dst := randomBytes(256<<20), randomBytes(12<<20)
	for name, copyBatch := range map[string]func(s *Sums, dst, src []byte){
		"one pass":     (*Sums).Copy,
		"three passes": func(s *Sums, dst, src []byte) { s.Add(dst[:copy(dst, src)]) },
		"no copy":      func(s *Sums, _, src []byte) { s.Add(src) },
	} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(size)
			b.ReportAllocs()
			s := new(Sums)
			for i := 0; b.Loop(); i++ {
				copyBatch(s, dst[i*size%len(dst):], src[i*37*size%len(src):][:size])
			}
		})
	}
}
