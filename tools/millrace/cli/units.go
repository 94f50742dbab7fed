package cli

import (
	"time"

	"millrace/broker/base/config"
	"millrace/tools/client/display"
)

// size is a number of bytes. It has a unit as a flag and in text, and is a plain number in JSON.
type size int64

func (s size) String() string { return display.Size(s).String() }

// MarshalJSON implements json.Marshaler. An unknown size is null.
func (s size) MarshalJSON() ([]byte, error) { return display.Size(s).MarshalJSON() }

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
