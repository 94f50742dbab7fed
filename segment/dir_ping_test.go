package segment_test

import (
	"testing"
	"time"

	"millrace/segment"
)

func TestAWriterAnswersPingsUnlessItIsBlocked(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, h *harness) {
		d := h.open()
		awaitAnswer := func() {
			d.PingWriter()
			for deadline := time.Now().Add(time.Minute); !d.PingWriter(); time.Sleep(time.Millisecond) {
				if time.Now().After(deadline) {
					t.Fatal("the writer does not answer")
				}
			}
		}
		awaitAnswer()

		blocked := newGate()
		l, err := d.OpenLog("t", 0, segment.LogOptions{Config: h.cfg, OnDurable: func(int64) { blocked.hold() }})
		if err != nil {
			t.Fatal(err)
		}
		(&watched{t: t, Log: l}).append(build(t, 1, 100, 1))
		<-blocked.reached
		d.PingWriter()
		if d.PingWriter() {
			t.Error("a blocked writer has answered")
		}
		close(blocked.pass)
		awaitAnswer()
	})
}
