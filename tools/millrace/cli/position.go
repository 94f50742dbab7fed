package cli

import (
	"context"
	"time"

	"millrace/tools/client/records"
)

const positionHelp = "A POSITION is one of:\n" +
	"  start, end           the oldest record, or just after the newest\n" +
	"  1500                 that offset in each partition\n" +
	"  -10                  ten offsets before the end of each partition\n" +
	"  \"10m ago\"            the first record from that time on; the units are ms, s, m, h and d\n" +
	"  2026-05-01T12:00:00  the same for a time or a date, which is local unless it ends in Z or a zone"

// position is a flag that names a place in each partition of a topic.
type position struct {
	records.Position
	text string
}

func (p *position) String() string { return p.text }
func (*position) Type() string     { return "POSITION" }

func (p *position) Set(text string) (err error) {
	p.text = text
	p.Position, err = records.ParsePosition(text, time.Now())
	return err
}

// resolve returns the offset of a position in each partition of r. The offsets are within r.
func (s *session) resolve(p position, r records.Range) (offsets, error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.timeout)
	defer cancel()
	return r.Resolve(ctx, s.client, p.Position)
}
