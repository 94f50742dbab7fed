package fair

import "testing"

func TestAFloodDisplacesOnlyItsOwnSource(t *testing.T) {
	var p Pending[string, int]
	quiet := p.Add("quiet", -1)
	const size = 100
	for i := range 10 * size {
		if p.Len() == size {
			victim := p.Victim()
			if want := i - size + 1; victim.Value != want {
				t.Fatalf("the victim is %d, want %d", victim.Value, want)
			}
			p.Remove(victim)
			p.Remove(victim)
		}
		p.Add("flood", i)
	}
	for p.Len() > crowd+1 {
		p.Remove(p.Victim())
	}
	if victim := p.Victim(); victim != quiet {
		t.Errorf("without a flood the victim is %d, want the oldest", victim.Value)
	}
}
