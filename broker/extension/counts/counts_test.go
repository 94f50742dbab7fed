package counts

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestAQueryHasALimitedNumberOfQuestions(t *testing.T) {
	for n, valid := range map[int]bool{MaxQuestions: true, MaxQuestions + 1: false} {
		var q Query
		err := json.Unmarshal([]byte(`{"questions":[{}`+strings.Repeat(",{}", n-1)+`]}`), &q)
		if (err == nil) != valid || len(q.Questions) != MaxQuestions {
			t.Errorf("%d questions: decoded %d, error %v", n, len(q.Questions), err)
		}
	}
}
