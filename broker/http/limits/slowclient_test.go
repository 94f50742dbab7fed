package limits

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"millrace/net/fair"
)

// stalledClient neither sends nor reads until a deadline that has already passed is set, or until Timeout.
type stalledClient struct {
	http.ResponseWriter
	cut chan struct{}
}

func (c stalledClient) SetReadDeadline(at time.Time) error {
	if !at.After(time.Now()) {
		close(c.cut)
	}
	return nil
}

func (c stalledClient) Write(b []byte) (int, error) { return c.Read(b) }

func (c stalledClient) Read([]byte) (int, error) {
	select {
	case <-c.cut:
	case <-time.After(Timeout):
	}
	return 0, os.ErrDeadlineExceeded
}

func TestSlowClientsOfManyAddressesDoNotUseUpTheSlots(t *testing.T) {
	for name, handler := range map[string]http.HandlerFunc{
		"reading": func(_ http.ResponseWriter, r *http.Request) { _, _ = io.ReadAll(r.Body) },
		"writing": func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("x")) },
	} {
		synctest.Test(t, func(t *testing.T) {
			class := NewClass(16, 0, 0, 1000)
			var all sync.WaitGroup
			for i := range 200 {
				all.Go(func() {
					c := stalledClient{httptest.NewRecorder(), make(chan struct{})}
					_, _ = class.Serve(c, httptest.NewRequest(http.MethodPost, "/", c), fair.User{Name: strconv.Itoa(i % 4)}, handler)
				})
			}
			synctest.Wait()
			_, err := class.Serve(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil), fair.User{Name: "other"}, handler)
			if err != nil {
				t.Errorf("while others are %s: %v", name, err)
			}
			all.Wait()
		})
	}
}
