package segment

import (
	"testing"
	"time"
)

func TestOnlyADiskThatIsBehindPutsWritesOff(t *testing.T) {
	// second is a second of equal turns.
	type second struct {
		bytes       int
		takes, idle time.Duration
	}
	var (
		steady = second{12 << 10, 300 * time.Microsecond, 0} // 40 MB/s
		slow   = second{1 << 20, 25 * time.Millisecond, 0}   // as much
		burst  = second{4 << 20, 10 * time.Millisecond, 0}
		lumps  = second{4 << 20, 10 * time.Millisecond, 40 * time.Millisecond}
	)
	for _, c := range []struct {
		name string
		load []second
		want bool
	}{
		{"small turns without a pause", []second{steady}, false},
		{"large turns now and then", []second{lumps}, false},
		{"a burst", []second{burst}, true},
		{"a burst amid steady load", []second{steady, steady, burst}, true},
		{"a slow disk", []second{slow}, true},
		{"a disk that has other work for a while", []second{steady, steady, steady, slow, slow, slow}, false},
		{"a disk that stays behind", []second{steady, steady, steady, slow, slow, slow, slow, slow, slow, slow}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			d, now := new(Dir), time.Now()
			for _, s := range c.load {
				for end := now.Add(time.Second); now.Before(end); now = now.Add(s.takes + s.idle) {
					d.strain.from = now
					d.strain.count(s.bytes, now.Add(s.takes))
				}
			}
			if got := d.deferWriteback(); got != c.want {
				t.Errorf("puts off: %v, want %v", got, c.want)
			}
		})
	}
}
