package wire

import (
	"fmt"
	"runtime/debug"
)

// Guard calls decode and converts a panic into an error that includes the stack, so that a decoder bug triggered by a
// client costs only that client its connection.
//
// decode must not take locks or change shared state. Every other panic has to end the process: recovering it could
// leave a mutex locked and the broker hanging.
func Guard(decode func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("decoder panicked: %v\n%s", p, debug.Stack())
		}
	}()
	return decode()
}
