package group

import "millrace/net/server"

// Ticket limits the memory of one response. Its methods may block, and report whether the handler should go on.
type Ticket interface {
	// Reserve waits for the memory of the largest response.
	Reserve() bool
	// Add counts a part of the response, given as a pointer to a kmsg struct.
	Add(part any) bool
}

// noTicket allows any response, and never blocks.
type noTicket struct{}

func (noTicket) Reserve() bool { return true }
func (noTicket) Add(any) bool  { return true }

func (s *Service) ticketOf(c server.Client) Ticket {
	if s.opts.TicketOf == nil {
		return noTicket{}
	}
	t := s.opts.TicketOf(c)
	if t == nil {
		return noTicket{}
	}
	return t
}
