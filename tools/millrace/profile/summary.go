package profile

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	pprof "github.com/google/pprof/profile"
)

const (
	cpuFile      = "cpu.pprof"
	topFunctions = 10
)

// CPU summarizes a CPU profile.
type CPU struct {
	Cores float64    `json:"cores"` // the mean number that were busy
	Top   []Function `json:"top"`
}

// Function is a function with its share of the CPU time, without that of the functions that it calls.
type Function struct {
	Name    string  `json:"name"`
	Percent float64 `json:"percent"`
}

// CPU returns the functions that have used most CPU time, so that a machine without Go gives a first answer too.
func (a *Archive) CPU() (CPU, error) {
	i := slices.IndexFunc(a.files, func(f file) bool { return f.name == cpuFile && f.err == nil })
	if i < 0 {
		return CPU{}, errors.New("the CPU profile is missing")
	}
	p, err := pprof.ParseData(a.files[i].content)
	if err != nil {
		return CPU{}, err
	}
	var total float64
	own := map[string]float64{}
	for _, s := range p.Sample {
		nanoseconds := float64(s.Value[len(s.Value)-1])
		total += nanoseconds
		if len(s.Location) > 0 && len(s.Location[0].Line) > 0 {
			own[s.Location[0].Line[0].Function.Name] += nanoseconds
		}
	}
	names := slices.SortedFunc(maps.Keys(own), func(a, b string) int { return cmp.Or(cmp.Compare(own[b], own[a]), cmp.Compare(a, b)) })
	cpu := CPU{Cores: total / float64(max(p.DurationNanos, 1)), Top: []Function{}}
	for _, name := range names[:min(len(names), topFunctions)] {
		cpu.Top = append(cpu.Top, Function{name, 100 * own[name] / total})
	}
	return cpu, nil
}
