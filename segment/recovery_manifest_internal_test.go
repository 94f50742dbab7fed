package segment

import (
	"testing"
	"time"
)

// Opening a segment's indexes ends by taking the log's lock. An append that waited for the indexes while it held that lock
// would deadlock.
func TestTheFirstAppendAfterAStartWaitsForNoReader(t *testing.T) {
	d := openDir(t, DirOptions{})
	appendDurably(t, openLog(t, d, "t", unlimited), 0)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	l := openLog(t, openDir(t, DirOptions{Path: d.opts.Path}), "t", unlimited)
	seg := l.segments.active()
	seg.openMu.Lock()
	defer seg.openMu.Unlock()
	appended := make(chan error, 1)
	b := oneRecord(t, 100)
	go func() {
		_, err := l.Append(b, 0)
		appended <- err
	}()
	select {
	case err := <-appended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("it waits")
	}
}
