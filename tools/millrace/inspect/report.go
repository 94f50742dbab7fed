package inspect

import "fmt"

// Problem is one corruption or inconsistency found in a file.
type Problem struct {
	Path     string
	Position int64 // byte position in the file, or -1 for the whole file
	What     string
}

func (d Problem) String() string {
	if d.Position < 0 {
		return fmt.Sprintf("%s: %s", d.Path, d.What)
	}
	return fmt.Sprintf("%s: at %d: %s", d.Path, d.Position, d.What)
}

// Report collects the results of a verification.
type Report struct {
	Found func(Problem) // called for each problem as soon as it is found; may be nil

	Files    int
	Batches  int64
	Records  int64
	Bytes    int64 // total size of the batches
	Problems int
}

func (r *Report) problem(path string, position int64, format string, args ...any) {
	r.Problems++
	if r.Found != nil {
		r.Found(Problem{path, position, fmt.Sprintf(format, args...)})
	}
}
