package broker

// Liveness is the result of Broker.Ping.
type Liveness struct {
	// LoopsAnswered has an element for each event loop. A node that is only a controller has none.
	LoopsAnswered []bool
	// Writers has an element for each log dir that is online.
	Writers []WriterLiveness
}

// WriterLiveness describes the writer of a log dir.
type WriterLiveness struct {
	Dir string
	// Answered is also true while the writer waits for its disk.
	Answered bool
	// Stalled is true while the log dir completes none of its operations.
	Stalled bool
}

// Ping asks the event loops and the writers for a sign of life, and reports which of them have answered the previous
// Ping. It does not wait for them. It must not be called after Shutdown.
func (b *Broker) Ping() Liveness {
	var l Liveness
	if b.server != nil {
		l.LoopsAnswered = b.server.Ping()
	}
	for _, d := range b.dirs.Opened {
		if d.Err() == nil {
			l.Writers = append(l.Writers, WriterLiveness{Dir: d.Path(), Answered: d.PingWriter(), Stalled: d.Stalled()})
		}
	}
	return l
}
