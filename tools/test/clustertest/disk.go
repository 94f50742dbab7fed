package clustertest

import (
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"millrace/segment"
	"millrace/segment/segmenttest"
)

// Disk is the disk of one log dir during one run of its node.
type Disk struct {
	*segmenttest.Recorder
	Faults *segmenttest.Disk // fails or delays writes to segments and the journal
	Full   atomic.Bool       // refuses allocations
}

func newDisk(dir string) (*Disk, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	r, err := segmenttest.NewRecorder(dir)
	return &Disk{Recorder: r, Faults: segmenttest.NewDisk()}, err
}

// Engine implements segment.Disk.
func (d *Disk) Engine(e segment.Engine) segment.Engine { return d.Recorder.Engine(d.Faults.Engine(e)) }

// restore replaces dir with what was durable at a position of the recording.
func (d *Disk) restore(dir string, position int) error {
	image := d.Recording().Crash(position).Durable()
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	return image.WriteTo(dir)
}

// Fallocate implements segment.Disk.
func (d *Disk) Fallocate(fd int, off, size int64) error {
	if d.Full.Load() {
		return unix.ENOSPC
	}
	return d.Recorder.Fallocate(fd, off, size)
}
