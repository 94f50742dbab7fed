package logdirs

import (
	"math"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/broker/base/config"
	"millrace/broker/base/memory"
	"millrace/broker/meta"
)

func TestFewOpenFilesAllowFewPartitions(t *testing.T) {
	var was unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &was); err != nil {
		t.Fatal(err)
	}
	low := was
	low.Cur = 500
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &low); err != nil {
		t.Fatal(err)
	}
	defer unix.Setrlimit(unix.RLIMIT_NOFILE, &was)
	n, limit := New(Options{Memory: new(memory.NewBudget(&config.Broker{}, 0))}).PartitionCapacity(meta.NewImage(nil, ""))
	if n <= 0 || n >= math.MaxInt32 || n > 500*partitionsPerOpenLog || !strings.Contains(limit, "LimitNOFILE") {
		t.Errorf("capacity of %d partitions by %q", n, limit)
	}
}

func TestALittleMemoryAllowsFewPartitions(t *testing.T) {
	n, limit := New(Options{Memory: new(memory.NewBudget(&config.Broker{LogDirs: []string{"a"}}, 128<<20))}).PartitionCapacity(meta.NewImage(nil, ""))
	if n != 8192 || !strings.Contains(limit, "MemoryMax") {
		t.Errorf("capacity of %d partitions by %q", n, limit)
	}
}
