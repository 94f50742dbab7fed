package extension

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Right is the operation that a client must be allowed On the cluster, or on the topic that its request names.
type Right struct {
	Operation   kmsg.ACLOperation
	On          kmsg.ACLResourceType
	onlyBrokers bool
}

// The rights that requests need.
var (
	DescribeCluster = Right{Operation: kmsg.ACLOperationDescribe, On: kmsg.ACLResourceTypeCluster}
	AlterCluster    = Right{Operation: kmsg.ACLOperationAlter, On: kmsg.ACLResourceTypeCluster}
	DescribeTopic   = Right{Operation: kmsg.ACLOperationDescribe, On: kmsg.ACLResourceTypeTopic}
	ReadTopic       = Right{Operation: kmsg.ACLOperationRead, On: kmsg.ACLResourceTypeTopic}
	DeleteTopic     = Right{Operation: kmsg.ACLOperationDelete, On: kmsg.ACLResourceTypeTopic}
	// InHandler is for a query that names many resources. The handler checks each.
	InHandler = Right{Operation: kmsg.ACLOperationDescribe, On: kmsg.ACLResourceTypeAny}
	// OnlyBrokers refuses all clients, also on a node without an authorizer.
	OnlyBrokers = Right{Operation: kmsg.ACLOperationDescribe, On: kmsg.ACLResourceTypeCluster, onlyBrokers: true}
)

// Exchange is a request with its response. The request may have been denied, so any client can choose its Name and Query.
type Exchange[Q, A any] struct {
	Name                string
	Query               Q
	Answer              A
	HasQuery, HasAnswer bool // they were decoded without an error
	Code                int16
	TookEffect          bool // or may have, according to Code
}

// Change is a resource in the audit log, with the error code of its outcome. No field may hold a secret.
type Change struct {
	Type, Name, Detail string
	Code               int16
}

// Kind is a Call without the types of its query and answer.
type Kind struct {
	Type      kmsg.ConfigResourceType
	Needs     Right
	AuditedAs string
	Audit     func(r kmsg.DescribeConfigsResponseResource, tookEffect bool) *Change // may be nil
}

// Kind returns the call's row of a Table.
func (c Call[Q, A]) Kind() Kind {
	k := Kind{Type: c.Type, Needs: c.Needs, AuditedAs: c.AuditedAs}
	if c.Audit != nil {
		k.Audit = c.audit
	}
	return k
}

func (c Call[Q, A]) audit(r kmsg.DescribeConfigsResponseResource, tookEffect bool) *Change {
	name, query, _ := strings.Cut(r.ResourceName, "/")
	x := Exchange[Q, A]{Name: name, Code: r.ErrorCode, TookEffect: tookEffect}
	x.HasQuery = json.Unmarshal([]byte(query), &x.Query) == nil
	x.HasAnswer = len(r.Configs) == 1 && r.Configs[0].Value != nil && json.Unmarshal([]byte(*r.Configs[0].Value), &x.Answer) == nil
	return c.Audit(x)
}

// Table has the requests that a node knows. It does not change after the start.
type Table map[kmsg.ConfigResourceType]Kind

// firstType is above all of Kafka's types, which are powers of two.
const firstType = 101

// Add panics if a request could be authorized as another one, or declares no right.
func (t Table) Add(kinds ...Kind) {
	for _, k := range kinds {
		if _, taken := t[k.Type]; taken || k.Type < firstType || k.Needs == (Right{}) {
			panic(fmt.Sprintf("the request of type %d needs a right, and a type of its own from %d on", k.Type, firstType))
		}
		t[k.Type] = k
	}
}
