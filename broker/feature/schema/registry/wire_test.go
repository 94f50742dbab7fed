package registry

import (
	"testing"

	"millrace/net/wire/wiretest"
)

func TestMessagesMatchTheGoldenBytes(t *testing.T) {
	q := wiretest.Filled[forwarded]()
	q.Body = nil // package extension carries it
	wiretest.CheckJSON(wiretest.Open(t), "forwarded request", q)
}
