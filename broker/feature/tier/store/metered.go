package store

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// Operation is a kind of request.
type Operation int

// The operations.
const (
	Put Operation = iota
	Get
	List
	Delete
	Operations // their number
)

func (o Operation) String() string { return [...]string{"put", "get", "list", "delete"}[o] }

// Counts are the totals of one Operation.
type Counts struct{ Requests, Failures, Bytes, Nanoseconds atomic.Int64 }

// Metered is a Store that counts its requests, and gives each a time limit.
type Metered struct {
	Store  Store
	Counts [Operations]Counts
}

const (
	// RequestTimeout bounds a request, apart from one second for each minBytesPerSecond that it transfers.
	RequestTimeout    = 15 * time.Second
	minBytesPerSecond = 256 << 10
	// listTimeout allows for a million objects.
	listTimeout = 5 * time.Minute
)

func (m *Metered) do(ctx context.Context, o Operation, bytes int64, f func(context.Context) error) error {
	timeout := RequestTimeout + time.Duration(bytes/minBytesPerSecond)*time.Second
	if o == List {
		timeout = listTimeout
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began, c := time.Now(), &m.Counts[o]
	err := f(limited)
	c.Requests.Add(1)
	c.Nanoseconds.Add(int64(time.Since(began)))
	if err != nil && !errors.Is(err, ErrNotFound) && !errors.Is(ctx.Err(), context.Canceled) {
		c.Failures.Add(1)
	}
	return err
}

// Put implements Store.
func (m *Metered) Put(ctx context.Context, name string, data []byte) error {
	m.Counts[Put].Bytes.Add(int64(len(data)))
	return m.do(ctx, Put, int64(len(data)), func(ctx context.Context) error { return m.Store.Put(ctx, name, data) })
}

// Get implements Store.
func (m *Metered) Get(ctx context.Context, name string, offset, length int64) (data []byte, err error) {
	err = m.do(ctx, Get, length, func(ctx context.Context) error {
		data, err = m.Store.Get(ctx, name, offset, length)
		return err
	})
	m.Counts[Get].Bytes.Add(int64(len(data)))
	return data, err
}

// List implements Store.
func (m *Metered) List(ctx context.Context, dir string) (names []string, err error) {
	err = m.do(ctx, List, 0, func(ctx context.Context) error {
		names, err = m.Store.List(ctx, dir)
		return err
	})
	return names, err
}

// Delete implements Store.
func (m *Metered) Delete(ctx context.Context, name string) error {
	return m.do(ctx, Delete, 0, func(ctx context.Context) error { return m.Store.Delete(ctx, name) })
}

// Prepare implements Store.
func (m *Metered) Prepare(ctx context.Context, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	return m.Store.Prepare(ctx, dir)
}
