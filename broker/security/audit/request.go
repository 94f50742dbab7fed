package audit

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/net/server"
)

// describer calls add with each resource that a request was to change, and its outcome.
type describer func(table *config.Table, req kmsg.Request, resp kmsg.Response, add func(Resource))

// describers has a row for each of Kafka's requests that makes administrative changes.
var describers = map[kmsg.Key]describer{
	kmsg.CreateTopics:              withConfigs(createTopics),
	kmsg.DeleteTopics:              describe(deleteTopics),
	kmsg.CreatePartitions:          describe(createPartitions),
	kmsg.DeleteRecords:             describe(deleteRecords),
	kmsg.ElectLeaders:              describe(electLeaders),
	kmsg.AlterPartitionAssignments: describe(alterAssignments),
	kmsg.AlterReplicaLogDirs:       describe(alterLogDirs),
	kmsg.WriteTxnMarkers:           describe(writeMarkers),

	kmsg.AlterConfigs:            withConfigs(alterConfigs),
	kmsg.IncrementalAlterConfigs: withConfigs(incrementalAlterConfigs),

	kmsg.DeleteGroups:            describe(deleteGroups),
	kmsg.OffsetDelete:            describe(deleteOffsets),
	kmsg.AlterShareGroupOffsets:  describe(alterShareOffsets),
	kmsg.DeleteShareGroupOffsets: describe(deleteShareOffsets),

	kmsg.CreateACLs:                describe(createACLs),
	kmsg.DeleteACLs:                describe(deleteACLs),
	kmsg.AlterUserSCRAMCredentials: describe(alterCredentials),
	kmsg.AlterClientQuotas:         describe(alterQuotas),
	kmsg.CreateDelegationToken:     describe(createToken),
	kmsg.RenewDelegationToken:      describe(renewToken),
	kmsg.ExpireDelegationToken:     describe(expireToken),

	kmsg.UpdateFeatures:       describe(updateFeatures),
	kmsg.UnregisterBroker:     describe(unregisterBroker),
	kmsg.UnregisterController: describe(unregisterController),
	kmsg.AddRaftVoter:         describe(addVoter),
	kmsg.RemoveRaftVoter:      describe(removeVoter),
}

func describe[Req kmsg.Request, Resp kmsg.Response](f func(Req, Resp, func(Resource))) describer {
	return withConfigs(func(_ *config.Table, req Req, resp Resp, add func(Resource)) { f(req, resp, add) })
}

func withConfigs[Req kmsg.Request, Resp kmsg.Response](f func(*config.Table, Req, Resp, func(Resource))) describer {
	return func(t *config.Table, req kmsg.Request, resp kmsg.Response, add func(Resource)) {
		f(t, req.(Req), resp.(Resp), add)
	}
}

// Covers reports whether the requests with an API key can be administrative changes.
func Covers(key int16) bool {
	return describers[kmsg.Key(key)] != nil || kmsg.Key(key) == kmsg.DescribeConfigs
}

// Answered reports the changes that a request has made or failed to make, if it is an administrative one.
func (l *Log) Answered(c server.Client, req kmsg.Request, resp kmsg.Response) {
	if l == nil || !Covers(req.Key()) || validatesOnly(req) {
		return
	}
	if answer, ok := resp.(*kmsg.DescribeConfigsResponse); ok {
		l.extensionAnswered(c, answer)
		return
	}
	report := l.newReport(c, kmsg.NameForKey(req.Key()))
	describers[kmsg.Key(req.Key())](l.configs, req, resp, report.add)
	report.flush()
}

// extensionAnswered reads the response, because authorization removes resources from the request.
func (l *Log) extensionAnswered(c server.Client, resp *kmsg.DescribeConfigsResponse) {
	report := l.newReport(c, "")
	for _, r := range resp.Resources {
		kind := l.extensions[r.ResourceType]
		if kind.Audit == nil {
			continue
		}
		report.request = cmp.Or(report.request, kind.AuditedAs) // only a request with one resource is served
		if change := kind.Audit(r, tookEffect(r.ErrorCode)); change != nil {
			report.add(Resource{change.Type, change.Name, change.Detail, outcome(change.Code)})
		}
	}
	report.flush()
}

func validatesOnly(req kmsg.Request) bool {
	flag := reflect.ValueOf(req).Elem().FieldByName("ValidateOnly")
	return flag.IsValid() && flag.Bool()
}

// The types of resources. Those that ACLs know have the same names there.
const (
	topic   = "TOPIC"
	group   = "GROUP"
	cluster = "CLUSTER"
	user    = "USER"
	token   = "DELEGATION_TOKEN"
	role    = "ROLE"
	quota   = "QUOTA"
	feature = "FEATURE"
	node    = "NODE"
)

// outcome leaves out the response's error message, which may quote a secret from the request.
func outcome(code int16) string {
	if code == 0 {
		return Success
	}
	return kerr.TypedErrorForCode(code).Message
}

func result(of, name string, code int16, format string, args ...any) Resource {
	return Resource{of, name, fmt.Sprintf(format, args...), outcome(code)}
}

// separator stands between the items of a Detail.
const separator = "; "

// requested holds what a request has asked for each of its resources, as a Detail. A response need not have the order of
// its request, and a request can name a resource several times.
type requested[K comparable] map[K]*details

type details struct {
	list    []string
	refused bool // a refusal has been reported with a Detail
}

func (r requested[K]) add(resource K, format string, args ...any) {
	if r[resource] == nil {
		r[resource] = new(details)
	}
	r[resource].list = append(r[resource].list, fmt.Sprintf(format, args...))
}

// take returns the Detail for an outcome. It returns it for only one change and one refusal, because a request can repeat
// a resource in a few bytes. A change gets all that was asked, because the response does not say which repetition it was.
func (r requested[K]) take(resource K, code int16) string {
	d := r[resource]
	switch {
	case d == nil:
		return ""
	case tookEffect(code):
		delete(r, resource)
		return strings.Join(d.list, " or ")
	case d.refused:
		return ""
	}
	d.refused = true
	return d.list[0]
}
