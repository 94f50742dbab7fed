//go:build !uring || !linux

package uring

import "errors"

var errNoRing = errors.New("built without the tag uring")

// Probe returns the reason why this process cannot use io_uring.
func Probe() error { return errNoRing }

func newRing(int, int) (Engine, error) { return nil, errNoRing }
