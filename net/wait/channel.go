package wait

// Receive waits until it has received from c. It returns false if done is closed first.
func Receive(done, c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-done:
		return false
	}
}

// Wake sends to c unless that would block. With a buffer of one, the receiver wakes once for any number of calls.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// IsClosed reports whether c is closed. Nothing may be sent to c.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Event wakes the goroutines that wait for a change. The owner's lock guards it. The zero value is ready.
type Event struct{ ch chan struct{} }

// Next returns a channel that the next call of Signal closes.
func (e *Event) Next() <-chan struct{} {
	if e.ch == nil {
		e.ch = make(chan struct{})
	}
	return e.ch
}

// Signal wakes all who have called Next.
func (e *Event) Signal() {
	if e.ch != nil {
		close(e.ch)
		e.ch = nil
	}
}
