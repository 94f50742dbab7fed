package epoch

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
)

// Format returns the content of the leader-epoch-checkpoint file for the cache. The first line is the version, 0,
// and the second is the number of entries. Each further line has an epoch and its start offset.
func (c *Cache) Format() []byte {
	b := fmt.Appendf(nil, "0\n%d\n", len(c.entries))
	for _, e := range c.entries {
		b = fmt.Appendf(b, "%d %d\n", e.Epoch, e.StartOffset)
	}
	return b
}

// ReadFile reads a leader-epoch-checkpoint file. A missing file is not an error. The cache is empty in that case, and
// whenever there is an error.
func ReadFile(path string) (Cache, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Cache{}, nil
	}
	if err != nil {
		return Cache{}, err
	}
	c, err := Parse(b)
	if err != nil {
		return Cache{}, fmt.Errorf("%s is corrupt: %w", path, err)
	}
	return c, nil
}

// Parse decodes the result of Format.
func Parse(b []byte) (Cache, error) {
	var c Cache
	text, endsInNewline := strings.CutSuffix(string(b), "\n")
	if !endsInNewline {
		return c, errors.New("the last line is incomplete") // its offset may lack digits
	}
	lines := strings.Split(text, "\n")
	var header [2]int // the version and the number of entries
	for i := range header {
		if i >= len(lines) {
			return c, fmt.Errorf("line %d is missing", i+1)
		}
		n, err := strconv.Atoi(strings.TrimSpace(lines[i]))
		if err != nil {
			return c, fmt.Errorf("line %d: %w", i+1, err)
		}
		header[i] = n
	}
	version, count := header[0], header[1]
	if version != 0 {
		return c, fmt.Errorf("unknown version %d", version)
	}
	for _, line := range lines[len(header):] {
		f := strings.Fields(line)
		if len(f) != 2 {
			return c, fmt.Errorf("invalid entry %q", line)
		}
		epoch, err1 := strconv.ParseInt(f[0], 10, 32)
		start, err2 := strconv.ParseInt(f[1], 10, 64)
		isValid := err1 == nil && err2 == nil && epoch >= 0 && start >= 0
		previous := c.Last() // {-1, -1} if c is still empty
		ascends := int32(epoch) > previous.Epoch && start >= previous.StartOffset
		if !isValid || !ascends {
			return c, fmt.Errorf("invalid entry %q", line)
		}
		c.entries = append(c.entries, Entry{int32(epoch), start})
	}
	if len(c.entries) != count {
		return c, fmt.Errorf("found %d entries, expected %d", len(c.entries), count)
	}
	// An epoch that starts at the same offset as the next one has no batch that could confirm it. If such an entry were
	// wrong, it would hide that a follower has diverged. Assign drops these entries, so rebuild the cache with it.
	var assigned Cache
	for _, e := range c.entries {
		assigned.Assign(e.Epoch, e.StartOffset)
	}
	return assigned, nil
}
