//go:build long

package cli

import (
	"testing"
	"time"
)

// slowReader takes its input at a few megabytes a second.
type slowReader struct{}

func (slowReader) Write(b []byte) (int, error) {
	time.Sleep(10 * time.Millisecond)
	return len(b), nil
}

func TestAJobEndsAlthoughAnotherProcessKeepsWritingToItsErrorOutput(t *testing.T) {
	e := &errorOutput{to: slowReader{}}
	pipe, err := e.open()
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	go func() {
		for err := error(nil); err == nil; {
			_, err = pipe.Write(make([]byte, 32<<10))
		}
	}()
	if err := e.awaitEnd(); err != nil {
		t.Error(err)
	}
}
