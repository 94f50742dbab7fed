package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/metrics/status"
)

func TestEveryRequestThatNeedsMoreThanReadingIsAudited(t *testing.T) {
	for resourceType, kind := range Extensions() {
		reads := kind.Needs.Operation == kmsg.ACLOperationRead || kind.Needs.Operation == kmsg.ACLOperationDescribe
		if reads != (kind.AuditedAs == "") {
			t.Errorf("the request of type %d needs %v, and is audited as %q", resourceType, kind.Needs, kind.AuditedAs)
		}
	}
}

func TestTwoRequestsCannotHaveOneType(t *testing.T) {
	table := Extensions()
	defer func() { _ = recover() }()
	table.Add(status.NodeRequest)
	t.Error("the second request was accepted")
}
