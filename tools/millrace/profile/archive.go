package profile

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"millrace/broker/base/metrics/status"
)

// Archive is the result of a collection.
type Archive struct {
	Node  status.Identity
	Taken time.Time
	files []file
}

type file struct {
	name, help string
	content    []byte
	err        error // why the file is missing
}

// Missing is a file that could not be collected.
type Missing struct {
	File   string `json:"file"`
	Reason string `json:"reason"`
}

// Contents returns the names of the files that the archive has, and the files that it lacks.
func (a *Archive) Contents() (names []string, missing []Missing) {
	for _, f := range a.files {
		if f.err != nil {
			missing = append(missing, Missing{f.name, f.err.Error()})
		} else {
			names = append(names, f.name)
		}
	}
	return names, missing
}

// Write writes the archive as a .tar.gz whose files are in the directory dir.
func (a *Archive) Write(w io.Writer, dir string) error {
	compressed := gzip.NewWriter(w)
	out := tar.NewWriter(compressed)
	for _, f := range slices.Concat([]file{{name: "README.txt", content: []byte(a.readme())}}, a.files) {
		if f.err != nil {
			continue
		}
		if err := out.WriteHeader(&tar.Header{Name: dir + "/" + f.name, Mode: 0o600, Size: int64(len(f.content)), ModTime: a.Taken}); err != nil {
			return err
		}
		if _, err := out.Write(f.content); err != nil {
			return err
		}
	}
	return errors.Join(out.Close(), compressed.Close())
}

func (a *Archive) readme() string {
	var text strings.Builder
	fmt.Fprintf(&text, "Profiles of node %d of cluster %s, Millrace %s, taken at %s.\n", a.Node.NodeID, a.Node.ClusterID, a.Node.Version, a.Taken.UTC().Format(time.RFC3339))
	text.WriteString("There are no passwords, keys or records here, but there may be host names, paths and the names of topics, groups and users.\n\n")
	for _, f := range a.files {
		if f.err != nil {
			f.help = "MISSING: " + f.err.Error()
		}
		fmt.Fprintf(&text, "%-16s %s\n", f.name, f.help)
	}
	return text.String()
}
