package fair

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestALogLimitBoundsKeysAndLinesInEachInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit LogLimit[rune]
		rate, admitted := LogRate{Interval: time.Minute, Keys: 2, LinesPerKey: 2}, ""
		for _, key := range "abcaabb" {
			if _, ok := limit.Admit(rate, key); ok {
				admitted += string(key)
			}
		}
		time.Sleep(time.Minute)
		if suppressed, ok := limit.Admit(rate, 'c'); admitted != "abab" || suppressed != 1 || !ok {
			t.Errorf("admitted %q, and then %v after %d suppressed lines", admitted, ok, suppressed)
		}
	})
}
