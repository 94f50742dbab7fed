package main

import (
	"context"
	"errors"
	"fmt"
)

// transactionalClient is a client that has transactions.
type transactionalClient interface {
	// newProducer returns a producer that has fenced its predecessors.
	newProducer(ctx context.Context) (transactionalProducer, error)
}

type transactionalProducer interface {
	// begin opens a transaction, writes value, prints the group's next record and adds its offset to the transaction.
	begin(ctx context.Context, value string) error
	end(ctx context.Context, commit bool) error
	close()
}

// transact runs one transaction for each ending.
func transact(ctx context.Context, c transactionalClient, endings []string) error {
	p, err := c.newProducer(ctx)
	if err != nil {
		return err
	}
	for _, ending := range endings {
		if err := p.begin(ctx, ending); err != nil {
			return fmt.Errorf("begin the transaction to %s: %w", ending, err)
		}
		if ending == "fence" {
			p, err = fence(ctx, c, p)
		} else {
			err = p.end(ctx, ending == "commit")
		}
		if err != nil {
			return fmt.Errorf("%s: %w", ending, err)
		}
	}
	p.close()
	return nil
}

// fence returns the successor of old, and prints the error that old then gets for its commit.
func fence(ctx context.Context, c transactionalClient, old transactionalProducer) (transactionalProducer, error) {
	defer old.close()
	successor, err := c.newProducer(ctx)
	if err != nil {
		return nil, err
	}
	if err = old.end(ctx, true); err == nil {
		return nil, errors.New("the fenced producer has committed")
	}
	printLine(map[string]any{"event": "fenced", "error": err.Error()})
	return successor, nil
}
