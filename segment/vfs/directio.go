package vfs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// BlockSize is the alignment of direct I/O in bytes, for file positions, lengths and memory.
const BlockSize = 4096

// IOMode says how the segment files of a directory are written.
type IOMode struct {
	Flag  int    // O_DIRECT or 0, for open(2)
	Align int64  // the alignment of writes in bytes: BlockSize, or 1 for buffered I/O
	Name  string // "direct" or "buffered", with the reason if direct I/O was tried and failed
}

// ProbeIO chooses between direct and buffered I/O by writing a block in dir. mode is the setting log.io: "direct",
// "buffered", or "auto" (or empty), which prefers direct I/O. If the disk is too full for a new file, the probe
// overwrites the start of the file at scratchPath, which must exist and whose content must not matter.
func ProbeIO(mode, dir, scratchPath string) (IOMode, error) {
	buffered := IOMode{Align: 1, Name: "buffered"}
	switch mode {
	case "buffered": // only the probe after the switch applies
	case "direct", "auto", "":
		err := probe(dir, scratchPath, unix.O_DIRECT)
		if err == nil {
			return IOMode{Flag: unix.O_DIRECT, Align: BlockSize, Name: "direct"}, nil
		}
		if mode == "direct" {
			return IOMode{}, fmt.Errorf("log.io is direct, but direct I/O is not available: %v", err)
		}
		buffered.Name = fmt.Sprintf("buffered (direct I/O: %v)", err)
	default:
		return IOMode{}, fmt.Errorf("unknown I/O mode %q (want auto, direct or buffered)", mode)
	}
	// Buffered I/O was requested, or is the fallback. Refuse a file system that does not support writes with RWF_DSYNC, which
	// make appended records durable. Some sandboxes lack them. Any other error of this probe is ignored.
	const noDirect = 0
	if err := probe(dir, scratchPath, noDirect); errors.Is(err, unix.EOPNOTSUPP) {
		return IOMode{}, fmt.Errorf("the file system does not support durable writes (pwritev2, RWF_DSYNC): %w", err)
	}
	return buffered, nil
}

// probe writes one block with RWF_DSYNC to a temporary file in dir, or to scratchPath if there is no space for a new file.
// flag is O_DIRECT or 0.
func probe(dir, scratchPath string, flag int) error {
	path := filepath.Join(dir, ".probe.tmp")
	fd, err := Open(path, unix.O_RDWR|unix.O_CREAT|unix.O_TRUNC|flag)
	if err == nil {
		defer os.Remove(path)
	} else if IsNoSpace(err) {
		fd, err = Open(scratchPath, unix.O_RDWR|flag)
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	// Mapped memory has the alignment that O_DIRECT requires.
	mem, err := unix.Mmap(-1, 0, BlockSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	defer unix.Munmap(mem)
	_, err = unix.Pwritev2(fd, [][]byte{mem}, 0, unix.RWF_DSYNC)
	if IsNoSpace(err) {
		return nil // a full disk is no evidence against direct I/O, and must not prevent the start
	}
	return err
}
