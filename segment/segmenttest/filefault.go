package segmenttest

import (
	"bytes"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
)

// FaultKind is a way to damage a file.
type FaultKind string

// The faults of DamageRandomFile.
const (
	FlippedBit FaultKind = "flipped bit"
	Truncated  FaultKind = "truncated"
	Removed    FaultKind = "removed"
	StaleCopy  FaultKind = "stale copy"
)

// FileFault is the damage of one file.
type FileFault struct {
	Name     string // relative to the log dir
	Kind     FaultKind
	Position int // of the flipped bit's byte, or the new size
}

func (f FileFault) String() string { return fmt.Sprintf("%s: %s (%d)", f.Name, f.Kind, f.Position) }

// DamageRandomFile damages one eligible file in a log dir that is not in use. Each suffix is equally likely. old is an earlier copy
// of the log dir.
func DamageRandomFile(rnd *rand.Rand, dir, old string, eligible func(name string) bool) (FileFault, error) {
	var groups [][]string
	groupOf := map[string]int{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || name == ".reserve" || !eligible(name) {
			return err
		}
		suffix := filepath.Ext(name)
		if suffix == "" {
			suffix = e.Name()
		}
		if _, ok := groupOf[suffix]; !ok {
			groupOf[suffix], groups = len(groups), append(groups, nil)
		}
		groups[groupOf[suffix]] = append(groups[groupOf[suffix]], name)
		return nil
	})
	if err != nil {
		return FileFault{}, err
	}
	group := groups[rnd.IntN(len(groups))]
	f := FileFault{Name: group[rnd.IntN(len(group))], Kind: []FaultKind{FlippedBit, FlippedBit, Truncated, Removed, StaleCopy}[rnd.IntN(5)]}
	path := filepath.Join(dir, f.Name)
	content, err := os.ReadFile(path)
	if err != nil {
		return f, err
	}
	stale, noCopy := os.ReadFile(filepath.Join(old, f.Name))
	if f.Kind == StaleCopy && noCopy == nil {
		return f, os.WriteFile(path, stale, 0o644)
	}
	if f.Kind == StaleCopy || f.Kind == Removed || len(content) == 0 {
		f.Kind = Removed
		return f, os.Remove(path)
	}
	// Most of a preallocated file is zeros, so choose among the bytes up to a little after the data.
	f.Position = rnd.IntN(min(len(bytes.TrimRight(content, "\x00"))+16, len(content)))
	if f.Kind == Truncated {
		return f, os.Truncate(path, int64(f.Position))
	}
	content[f.Position] ^= 1 << rnd.IntN(8)
	return f, os.WriteFile(path, content, 0o644)
}
