package extension

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestEveryRequestThatNeedsMoreThanReadingIsAudited(t *testing.T) {
	for resourceType, kind := range Kinds {
		reads := kind.Needs == kmsg.ACLOperationRead || kind.Needs == kmsg.ACLOperationDescribe
		if reads != (kind.AuditedAs == "") {
			t.Errorf("the request of type %d needs %v, and is audited as %q", resourceType, kind.Needs, kind.AuditedAs)
		}
	}
}
