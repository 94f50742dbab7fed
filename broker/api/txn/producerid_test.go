package txn

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/net/server"
)

func initIdempotent(p *ProducerIDs) (resp *kmsg.InitProducerIDResponse) {
	s := New(Options{ProducerIDs: p, Host: coordinator.Host{Now: time.Now}})
	s.InitProducerID(server.Client{}, kmsg.NewPtrInitProducerIDRequest(), func(r *kmsg.InitProducerIDResponse) { resp = r })
	return resp
}

// restored gives out ids from an old backup's counter on.
type restored struct{ next int64 }

func (r *restored) AllocateProducerIDs(n, used int64) (int64, error) {
	first := max(r.next, used+1)
	r.next = first + n
	return first, nil
}

func TestProducerIDsFoundInLogsAreNotAllocatedAgain(t *testing.T) {
	p := NewProducerIDs(&restored{next: 5}, func() int64 { return 7000 }, slog.New(slog.DiscardHandler))
	for want := int64(7001); want < 7004; want++ {
		if r := initIdempotent(p); r.ProducerID != want {
			t.Errorf("id %d, error %d; want %d", r.ProducerID, r.ErrorCode, want)
		}
	}
}

// unreachable is a controller that fails each request when the test says.
type unreachable struct{ results chan error }

func (u unreachable) AllocateProducerIDs(int64, int64) (int64, error) { return 0, <-u.results }

func TestProducersShareOneFailedAllocationAndMayRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		controller := unreachable{make(chan error, 1)}
		p := NewProducerIDs(controller, func() int64 { return -1 }, slog.New(slog.DiscardHandler))
		request := func() int16 { return initIdempotent(p).ErrorCode }
		codes := make(chan int16)
		for range 3 {
			go func() { codes <- request() }()
		}
		synctest.Wait()
		controller.results <- errors.New("no controller")
		for range 3 {
			if code := <-codes; !kerr.IsRetriable(kerr.ErrorForCode(code)) {
				t.Errorf("error code %d is not retriable", code)
			}
		}
		controller.results <- nil
		if code := request(); code != 0 {
			t.Errorf("error code %d with a controller", code)
		}
	})
}
