package due

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"

	"millrace/segment/vfs"
)

// ErrCorrupt means that a file of the index is unusable. The index must be rebuilt.
var ErrCorrupt = errors.New("corrupt index of delayed messages")

// FilePrefix begins the names of all files of an index.
const FilePrefix = "delay."

const (
	entryBytes    = 28
	checksumBytes = 4
	blockEntries  = 256
	blockBytes    = blockEntries*entryBytes + checksumBytes
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	be         = binary.BigEndian
)

// runFile is the open file of a run.
type runFile struct {
	*os.File
	id int64
}

func runName(id int64) string { return fmt.Sprintf("%s%016x.run", FilePrefix, id) }

// checksum depends on the block's place, so that a block of another file or position does not pass.
func (f *runFile) checksum(number int64, entries []byte) uint32 {
	return crc32.Update(uint32(f.id+number), castagnoli, entries)
}

func (f *runFile) readBlock(number, count int64) ([]Entry, error) {
	var buf [blockBytes]byte
	b := buf[:count*entryBytes]
	if _, err := f.ReadAt(buf[:len(b)+checksumBytes], number*blockBytes); errors.Is(err, os.ErrClosed) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w: read block %d of %s: %w", ErrCorrupt, number, f.Name(), err)
	}
	if be.Uint32(buf[len(b):]) != f.checksum(number, b) {
		return nil, fmt.Errorf("%w: wrong checksum in block %d of %s", ErrCorrupt, number, f.Name())
	}
	block := make([]Entry, count)
	for i := range block {
		e := b[i*entryBytes:]
		block[i] = Entry{int64(be.Uint64(e)), int64(be.Uint64(e[8:])), int64(be.Uint64(e[16:])), int32(be.Uint32(e[24:]))}
	}
	return block, nil
}

// writeRun merges the kept entries of runs into a new, synced file.
func writeRun(ctx context.Context, dir vfs.Dir, runs []run, keep func(int64) bool) (run, error) {
	id := rand.Int64()
	file, writer, err := dir.Create(runName(id))
	if err != nil {
		return run{}, err
	}
	out := run{file: &runFile{file, id}}
	w := bufio.NewWriterSize(writer, 16*blockBytes)
	block := make([]byte, 0, blockBytes)
	endBlock := func() bool {
		_, err := w.Write(be.AppendUint32(block, out.file.checksum((out.len-1)/blockEntries, block))) // Flush reports the error
		block = block[:0]
		return err == nil && ctx.Err() == nil
	}
	err = merge(runs, keep, func(e Entry) bool {
		block = be.AppendUint32(appendInts(block, e.DueMs, e.Original, e.Source), uint32(e.Size))
		out.len++
		return out.len%blockEntries != 0 || endBlock()
	})
	if len(block) > 0 {
		endBlock()
	}
	if err = errors.Join(err, w.Flush(), ctx.Err()); err == nil {
		err = writer.Sync()
	}
	if err != nil {
		return run{}, errors.Join(err, out.file.discard(dir))
	}
	return out, nil
}

func (f *runFile) discard(dir vfs.Dir) error {
	return errors.Join(f.Close(), dir.Remove(runName(f.id)))
}

func appendInts(b []byte, values ...int64) []byte {
	for _, v := range values {
		b = be.AppendUint64(b, uint64(v))
	}
	return b
}

func closeFiles(runs []run) {
	for _, r := range runs {
		if r.file != nil {
			_ = r.file.Close() // the file is synced
		}
	}
}
