package meta

import (
	"context"
	"errors"
	"fmt"
	"time"

	"millrace/replication/quorum"
	"millrace/segment/batch"
)

// Errors of a commit.
var (
	// ErrRejected means that the changes cannot be applied to the current image. Nothing was written.
	ErrRejected = errors.New("invalid metadata change")
	// ErrNotController means that this node is not the active controller. The changes will never take effect.
	ErrNotController = errors.New("this node is not the active controller")
	// ErrUncertain means that the changes may take effect now, later or never: the node has lost its leadership, or its
	// metadata log has failed, hangs or has no space. The node may still be the leader in the same epoch. A later commit
	// is built only once the outcome is in the image, and fails with this error until then.
	ErrUncertain = errors.New("outcome of the metadata change is unknown")
)

const (
	// anyEpoch, as the epoch of a commit, accepts whichever epoch this node leads.
	anyEpoch quorum.Epoch = -1
	// maxGroupChanges is the number of changes at which a proposal takes no further commits.
	maxGroupChanges = 1000
	// spaceCheckInterval is how often a waiting proposal is checked for lack of disk space.
	spaceCheckInterval = 500 * time.Millisecond
)

// commit is one call of Store.Commit.
type commit struct {
	epoch  quorum.Epoch
	build  func(*Image) ([]Change, error)
	err    error      // of build or of the validation
	result chan error // buffered

	durability durability // of its changes
}

// committer builds and proposes commits on one goroutine. One proposal is under way at a time, so every commit is built
// from the image to which it will be applied. The commits that arrive meanwhile share the next proposal.
type committer struct {
	quorum  *quorum.Node
	current *current
	options Options
	queue   chan *commit // unbuffered: a commit that was received gets a result
	done    chan struct{}
}

func (c *committer) commit(epoch quorum.Epoch, build func(*Image) ([]Change, error)) error {
	w := &commit{epoch: epoch, build: build, result: make(chan error, 1)}
	select {
	case c.queue <- w:
		err := <-w.result
		if err == nil && w.durability == beforeAnswer {
			return c.awaitDurable()
		}
		return err
	case <-c.quorum.Done():
		return c.notLeading()
	}
}

// notLeading returns the error for a commit that was not proposed.
func (c *committer) notLeading() error {
	members, _ := c.quorum.Members()
	onlyVoter := len(members.Voters) == 1 && int32(members.Voters[0].ID) == c.options.Config.NodeID
	switch err := c.quorum.Err(); {
	case err == nil:
		return ErrNotController
	case onlyVoter && !errors.Is(err, quorum.ErrClosed):
		return fmt.Errorf("%w: %w", ErrUncertain, err) // it is of no use to look for another controller
	default:
		return fmt.Errorf("%w: %w", ErrNotController, err)
	}
}

func (c *committer) run() {
	defer close(c.done)
	_, changed := c.current.watchLeadership()
	c.commitGroup(emptyCommit())
	for {
		select {
		case first := <-c.queue:
			c.commitGroup(first)
		case <-changed:
			// Images stand still during a transaction, so a new leader must abort an open one at once.
			_, changed = c.current.watchLeadership()
			c.commitGroup(emptyCommit())
		case <-c.quorum.Done():
			return
		}
	}
}

func emptyCommit() *commit {
	return &commit{epoch: anyEpoch, build: func(*Image) ([]Change, error) { return nil, nil }, result: make(chan error, 1)}
}

// commitGroup commits first and the commits that are waiting behind it. Before that it aborts a transaction that an
// earlier leader or a failed commit has left open.
func (c *committer) commitGroup(first *commit) {
	l, _ := c.current.watchLeadership()
	if !l.Active || c.quorum.Err() != nil {
		first.result <- c.notLeading()
		return
	}
	if c.current.transactionOpen() && !c.propose(l.Epoch, []Change{&abortTransactionRecord{}}, []*commit{first}) {
		return
	}
	group, changes := c.buildGroup(l.Epoch, first)
	if len(changes) > 0 && c.propose(l.Epoch, changes, group) {
		for _, w := range group {
			w.result <- w.err
		}
	}
}

// buildGroup builds each commit from the image with the changes of those before it. It answers the commits that depend
// on no change, and returns the others.
func (c *committer) buildGroup(epoch quorum.Epoch, w *commit) (group []*commit, changes []Change) {
	im := c.current.image.Load()
	for {
		if w.epoch != anyEpoch && w.epoch != epoch {
			w.result <- ErrNotController
		} else {
			var own []Change
			own, im, w.err = c.buildOn(im, w)
			if changes = append(changes, own...); len(changes) == 0 {
				w.result <- w.err
				return nil, nil
			}
			group = append(group, w)
		}
		if len(changes) == 0 || len(changes) >= maxGroupChanges {
			return group, changes
		}
		select {
		case w = <-c.queue:
		default:
			return group, changes
		}
	}
}

// buildOn returns the valid changes that w makes, and the image with them. After an error that image is im. It refuses changes that
// would wait behind writes that have found no space, because the changes that free space would then wait too.
func (c *committer) buildOn(im *Image, w *commit) ([]Change, *Image, error) {
	changes, err := w.build(im)
	w.durability = durabilityOf(changes)
	if err == nil && w.durability == beforeApplying && c.quorum.Held() != nil {
		err = errFullDisk
	}
	if err != nil {
		return nil, im, err
	}
	next, err := im.With(changes)
	if err != nil {
		return nil, im, err
	}
	return changes, next, nil
}

// propose commits changes and reports whether that has succeeded in time. If not, it fails all commits of group, even
// the refused ones, whose refusal may rest on the changes before them. Raft cannot take a proposal back, so propose
// returns only when the proposal has ended. While it is overdue, new commits are refused.
func (c *committer) propose(epoch quorum.Epoch, changes []Change, group []*commit) bool {
	fail := func(err error) {
		for _, w := range group {
			w.result <- err
		}
	}
	batches := buildBatches(changes, time.Now().UnixMilli(), maxBatchBytes)
	if durabilityOf(changes) == beforeApplying {
		defer c.quorum.ForbidHolding()()
	}
	outcome := make(chan error, 1)
	go func() { outcome <- c.proposeBatches(epoch, batches) }()
	timeout, spaceCheck := time.NewTimer(c.options.CommitTimeout), time.NewTicker(spaceCheckInterval)
	defer timeout.Stop()
	defer spaceCheck.Stop()
	var overdue error
	for overdue == nil {
		select {
		case err := <-outcome:
			if err != nil {
				fail(err)
			}
			return err == nil
		case <-spaceCheck.C:
			overdue = c.quorum.NoSpace()
		case <-timeout.C:
			overdue = fmt.Errorf("the metadata log was not written within %v", c.options.CommitTimeout)
		}
	}
	c.options.Logger.Warn("metadata changes are refused until the metadata log can be written", "err", overdue)
	overdue = fmt.Errorf("%w: %w", ErrUncertain, overdue)
	fail(overdue)
	for {
		select {
		case w := <-c.queue:
			w.result <- overdue
		case <-outcome:
			return false
		}
	}
}

func (c *committer) proposeBatches(epoch quorum.Epoch, batches []batch.Batch) error {
	for _, b := range batches {
		err := c.options.BeforePropose()
		if err == nil {
			_, err = c.quorum.Propose(context.Background(), epoch, b)
		}
		switch {
		case errors.Is(err, quorum.ErrUnknownOutcome):
			return fmt.Errorf("%w: %w", ErrUncertain, err)
		case errors.Is(err, quorum.ErrNotLeader): // the batches before it are in a transaction that will be aborted
			return c.notLeading()
		case err != nil:
			return fmt.Errorf("append to the metadata log: %w", err)
		}
	}
	return nil
}
