package segment

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// startsFile says how many starts of the node a log dir has seen, and by their directory.id which log dirs have seen that one:
//
//	7 IDzEhX8TQl2zAWKZ0Xh5Lw Wc0vVh0sQ3yY0nYb1E3h4A
//
// An older copy of one dir, put back beside the others, has fewer than they say it should.
const startsFile = ".millrace_starts"

// Starts reads what NoteStart has written last; 0 if that is not there, or damaged.
func (d *Dir) Starts() (n int64, beside []string) {
	b, err := os.ReadFile(d.StartsFile())
	if err != nil {
		return 0, nil
	}
	fields := strings.Fields(string(b))
	if len(fields) == 0 || b[len(b)-1] != '\n' {
		return 0, nil
	}
	if n, err = strconv.ParseInt(fields[0], 10, 64); err != nil {
		return 0, nil
	}
	return n, fields[1:]
}

// NoteStart notes that the dir sees start n of the node, beside others. It is on the disk when it returns.
func (d *Dir) NoteStart(n int64, beside []string) error {
	content := fmt.Appendf(nil, "%s\n", strings.Join(append([]string{fmt.Sprint(n)}, beside...), " "))
	return d.retryWithReserve(func() error { return writeFileDurable(d.disk, d.StartsFile(), content) })
}

// StartsFile is where it is noted. Without it the dir is taken as it is.
func (d *Dir) StartsFile() string { return filepath.Join(d.opts.Path, startsFile) }
