package wait

import (
	"testing"
	"time"
)

func TestAge(t *testing.T) {
	var m Moment
	if m.Age() < 1000*time.Hour {
		t.Errorf("what never was is %v old", m.Age())
	}
	before := time.Now()
	m.Mark()
	if age := m.Age(); age < 0 || age > time.Since(before) {
		t.Errorf("%v old at once", age)
	}
}
