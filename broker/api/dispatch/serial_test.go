package dispatch

import (
	"slices"
	"sync"
	"testing"

	"millrace/net/server"
)

func TestSerialKeepsTheOrderOfAConnection(t *testing.T) {
	var s serial
	var mu sync.Mutex
	var got []int
	var wg sync.WaitGroup
	for i := range 1000 {
		wg.Add(1)
		s.push(func() {
			mu.Lock()
			got = append(got, i)
			mu.Unlock()
			wg.Done()
		})
	}
	wg.Wait()
	if !slices.IsSorted(got) || len(got) != 1000 {
		t.Fatalf("%d functions ran, in order: %v", len(got), slices.IsSorted(got))
	}
}

func TestSerialIsIdleOnlyWhenNothingRuns(t *testing.T) {
	var s serial
	if !s.idle() {
		t.Fatal("not idle before the first push")
	}
	started, finish := make(chan struct{}), make(chan struct{})
	s.push(func() { close(started); <-finish })
	<-started
	if s.idle() {
		t.Fatal("idle while a function runs")
	}
	close(finish)
}

// exhaustedBudget has budget again when a test says so.
type exhaustedBudget struct {
	open    bool
	waiting chan server.Task
}

func (r *exhaustedBudget) AwaitOutputBudget(t server.Task) bool {
	if !r.open {
		r.waiting <- t
		return false
	}
	return true
}

func TestSerialPausesWithoutOutputBudget(t *testing.T) {
	r := &exhaustedBudget{waiting: make(chan server.Task, 1)}
	s := serial{budget: r}
	ran := make(chan int, 2)
	s.push(func() { ran <- 1 })
	rests := <-r.waiting
	s.push(func() { ran <- 2 })
	if s.idle() {
		t.Error("idle while a function waits for budget: what comes next would run before it")
	}
	if len(ran) > 0 {
		t.Error("ran without budget")
	}
	r.open = true
	rests.Run()
	if a, b := <-ran, <-ran; a != 1 || b != 2 {
		t.Errorf("ran %d, then %d", a, b)
	}
}
