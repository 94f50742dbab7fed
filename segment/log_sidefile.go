package segment

import (
	"path/filepath"
	"slices"
	"strings"

	"millrace/segment/dirname"
	"millrace/segment/vfs"
)

// SideFiles returns the partition directory, for files that their owner can compute again from the log. The log does not
// flush them, copy them in a move to another log dir, or change them in a truncation or by retention. So the owner must
// check their content and remove obsolete ones (see also LogConfig.UnusedSideFiles). It should ask Dir.CanSpare before it
// writes. All operations fail once the log is closing, because the directory may then belong to another log.
func (l *Log) SideFiles() vfs.Dir {
	return vfs.Dir{FS: l.dir.disk, Path: func(name string) (string, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.lifecycle.stopping() {
			return "", ErrClosed
		}
		return filepath.Join(l.path, name), l.dir.offline()
	}}
}

// ownsFile reports whether a file in a partition directory belongs to the log, or is one of its side files.
func (d *Dir) ownsFile(name string) bool {
	return dirname.IsPartitionFile(name) || slices.ContainsFunc(d.opts.SideFilePrefixes, func(p string) bool { return strings.HasPrefix(name, p) })
}
