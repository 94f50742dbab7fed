package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAnUnknownOperationOnAQueueNamesTheRouteForJobs(t *testing.T) {
	w := httptest.NewRecorder()
	New(Options{}).ServeHTTP(w, httptest.NewRequest("POST", "/v1/queues/mail/jobs", nil))
	if w.Code != http.StatusNotFound || !strings.Contains(w.Body.String(), "POST /v1/topics/mail/records") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
