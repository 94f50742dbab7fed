package wait

import "context"

// Result calls start, and waits for the one call of done that ends the operation. If ctx ends first, Result returns the error
// of ctx, and the operation goes on. done never blocks.
func Result[T any](ctx context.Context, start func(done func(T, error))) (value T, err error) {
	type result struct {
		value T
		err   error
	}
	results := make(chan result, 1)
	start(func(value T, err error) { results <- result{value, err} })
	select {
	case r := <-results:
		return r.value, r.err
	case <-ctx.Done():
		return value, ctx.Err()
	}
}
