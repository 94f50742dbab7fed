//go:build invariants

package clock

import (
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// offsetFileVariable names a file with a duration, such as 240h or -1h, that is added to the wall clock. Tests with real
// processes need it, because Go programs ignore libfaketime.
const offsetFileVariable = "MILLRACE_CLOCK_OFFSET_FILE"

const offsetFileInterval = 100 * time.Millisecond

// injectedOffset returns the error that a test has given to the wall clock of this process.
func injectedOffset() time.Duration { return time.Duration(followOffsetFile().Load()) }

var followOffsetFile = sync.OnceValue(func() *atomic.Int64 {
	offset, path := new(atomic.Int64), os.Getenv(offsetFileVariable)
	if path == "" {
		return offset
	}
	readOffsetFile(path, offset)
	go func() {
		for range time.Tick(offsetFileInterval) {
			readOffsetFile(path, offset)
		}
	}()
	return offset
})

// readOffsetFile stores 0 if the file is absent or empty. It keeps the offset after any other error, because the test may
// also have used up the file descriptors.
func readOffsetFile(path string, offset *atomic.Int64) {
	content, err := os.ReadFile(path)
	if err != nil && !os.IsNotExist(err) {
		return
	}
	text := strings.TrimSpace(string(content))
	d, err := time.ParseDuration(text)
	if err == nil || text == "" {
		offset.Store(int64(d))
	}
}
