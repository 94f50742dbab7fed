package wait

import "sync"

// Go calls f in a new goroutine, and returns a channel that is closed when f has returned.
func Go(f func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		f()
		close(done)
	}()
	return done
}

// Parallel calls f for all items at once, and waits for the calls.
func Parallel[T any](items []T, f func(int, T)) {
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { f(i, item) })
	}
	calls.Wait()
}

// ParallelByKey is Parallel for the entries of a map.
func ParallelByKey[K comparable, V any](entries map[K]V, f func(K, V)) {
	var calls sync.WaitGroup
	for key, value := range entries {
		calls.Go(func() { f(key, value) })
	}
	calls.Wait()
}
