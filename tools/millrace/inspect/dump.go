package inspect

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"millrace/segment/dirmeta"
	"millrace/segment/vfs"
	"millrace/tools/client/display"
)

// Dump prints a file, or every known file under a directory. If records is set, it also prints the records of each
// batch. It continues past unreadable files and returns the first error.
func Dump(w io.Writer, path string, records bool) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return dumpFile(w, path, records)
	}
	return dumpDir(w, path, records)
}

// dumpDir prints each known file under dir. It follows symbolic links only if they are named like a partition.
func dumpDir(w io.Writer, dir string, records bool) error {
	entries, first := os.ReadDir(dir)
	for _, e := range entries {
		var err error
		path := filepath.Join(dir, e.Name())
		if _, _, partition := dirmeta.ParsePartition(e.Name()); e.IsDir() || partition && vfs.IsDir(dir, e) {
			err = dumpDir(w, path, records)
		} else if f := formats[kindOf(path)]; f.batches || f.dump != nil {
			if err = dumpFile(w, path, records); err != nil {
				display.Fprintf(w, "%v\n", err)
			}
		}
		first = cmp.Or(first, err)
	}
	return first
}

func dumpFile(w io.Writer, path string, records bool) error {
	display.Fprintf(w, "Dumping %s\n", path)
	switch f := formats[kindOf(path)]; {
	case f.batches:
		return dumpLog(w, path, records)
	case f.dump != nil:
		return f.dump(w, path)
	}
	return fmt.Errorf("%s: unrecognized file name", path)
}
