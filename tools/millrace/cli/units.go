package cli

import (
	"fmt"
	"strings"
	"time"

	"millrace/broker/config"
)

// size is a number of bytes. It has a unit as a flag and in text, and is a plain number in JSON.
type size int64

func (s size) String() string {
	value, unit := float64(s), "B"
	for _, larger := range []string{"KiB", "MiB", "GiB", "TiB", "PiB"} {
		if value < 1024 {
			break
		}
		value, unit = value/1024, larger
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", value), ".0") + unit
}

func (s *size) Set(text string) error {
	n, err := config.ParseSize(text)
	*s = size(n)
	return err
}

func (*size) Type() string { return "size" }

// duration is a flag that also accepts days.
type duration time.Duration

func (d duration) String() string { return time.Duration(d).String() }

func (d *duration) Set(text string) error {
	parsed, err := config.ParseDuration(text)
	*d = duration(parsed)
	return err
}

func (*duration) Type() string { return "duration" }
