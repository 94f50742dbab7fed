package controller_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"millrace/broker/cluster/controller"
	"millrace/broker/meta"
)

func TestADecisionThatDoesNotEndIsReported(t *testing.T) {
	t.Parallel()
	entered, release := make(chan struct{}), make(chan struct{})
	b := openWith(t, controller.Options{StallTimeout: time.Millisecond, Capacity: func(*meta.Image) (int, string) {
		close(entered)
		<-release
		return 1, ""
	}})
	go b.createAs(user("x"), topic("t", 1, 1))
	<-entered
	b.await("the controller is stalled", b.Stalled)
	close(release)
	b.await("the controller has recovered", func() bool { return !b.Stalled() })
}

func (b *bench) await(what string, holds func() bool) {
	b.t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			b.t.Errorf("timed out until %s", what)
			return
		}
	}
}

func TestBrokersAndOtherUsersDoNotWaitBehindAQueueOfAdminRequests(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	b := openWith(t, controller.Options{Capacity: func(*meta.Image) (int, string) { // runs under the lock
		<-release
		return 1000, ""
	}})
	ctx, leave := context.WithCancel(t.Context())
	var requests sync.WaitGroup
	for _, topic := range numbered("x", 10, 1) {
		requests.Go(func() { b.createAs(user("x").WithContext(ctx), topic) })
	}
	b.await("the requests of x wait outside the lock", func() bool { return b.AdminRequestsWaiting() == 9 })
	requests.Go(func() { b.createAs(user("y"), topic("y", 1, 1)) })
	b.await("the request of y waits", func() bool { return b.AdminRequestsWaiting() == 10 })
	for range 3 {
		release <- struct{}{}
	}
	b.await("y has been served after two requests of x", func() bool { return b.image().Topic("y") != nil })
	b.await("the next request of x has begun", func() bool { return b.AdminRequestsWaiting() == 7 })
	leave()
	b.await("the other requests are dropped", func() bool { return b.AdminRequestsWaiting() == 0 })
	close(release)
	requests.Wait()
	if n := len(b.image().Topics()); n > 4 {
		t.Errorf("%d topics exist, want at most three of x and that of y", n)
	}
}
