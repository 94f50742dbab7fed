package api

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"millrace/broker/base/extension/workers"
)

func TestAnUnknownOperationOnAQueueNamesTheRouteForJobs(t *testing.T) {
	w := httptest.NewRecorder()
	New(nil).ServeHTTP(w, httptest.NewRequest("POST", "/v1/queues/mail/jobs", nil))
	if w.Code != http.StatusNotFound || !strings.Contains(w.Body.String(), "POST /v1/topics/mail/records") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

func TestAValueOfTheWrongTypeIsExplainedInTermsOfJSON(t *testing.T) {
	for text, want := range map[string]string{
		`{"configs": {"retention.ms": 5}}`: "configs has a JSON number where it needs a string in quotes",
		`{"accept_loss": "yes"}`:           "accept_loss has a JSON string where it needs true or false",
		`{"attempts": 1.5}`:                "attempts has a JSON number 1.5 where it needs a whole number within its range",
		`[]`:                               "it has a JSON array where it needs an object",
		`{"other": 1}`:                     `unknown field "other"`,
	} {
		var body struct {
			queueChange
			Configs map[string]*string `json:"configs"`
		}
		err := decodeDocument([]byte(text), &body)
		got := strings.Replace(fmt.Sprint(err), "configs.retention.ms", "configs", 1) // Go 1.27 also tells the key of a map
		if !strings.HasSuffix(got, "invalid body: "+want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestAWorkerStaysListedDuringItsLongestWait(t *testing.T) {
	if maxWaitSeconds*time.Second >= workers.Timeout {
		t.Errorf("a request may wait for %d s, but its worker is listed for only %v", maxWaitSeconds, workers.Timeout)
	}
}
