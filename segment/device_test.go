package segment_test

import (
	"path/filepath"
	"testing"

	"millrace/segment"
)

func TestLogDirsOnOneFileSystemShareADeviceEvenBeforeTheyExist(t *testing.T) {
	dir := t.TempDir()
	d := segment.Devices([]string{dir, filepath.Join(dir, "not", "created"), "/proc"})
	if d[0] != d[1] || d[0] == d[2] {
		t.Errorf("the devices are %p, %p and %p", d[0], d[1], d[2])
	}
}
