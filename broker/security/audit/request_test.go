package audit

import (
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
)

func TestChangesAreDescribedWithoutSecrets(t *testing.T) {
	secret := "s3cret"
	for _, c := range []struct {
		req  kmsg.Request
		resp kmsg.Response
		want string
	}{
		{
			&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
				{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
					{Name: "listener.name.a.ssl.key.password", Value: &secret}, {Name: "custom", Value: &secret}, {Name: "log.retention.ms", Value: new("5")},
				}},
				{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
					{Name: "ssl.key.password", Value: &secret},
				}},
			}},
			&kmsg.IncrementalAlterConfigsResponse{Resources: []kmsg.IncrementalAlterConfigsResponseResource{
				{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", ErrorCode: 40, ErrorMessage: &secret},
				{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"},
			}},
			"[{BROKER 1 SET listener.name.a.ssl.key.password; SET custom; SET log.retention.ms=5 OK} {TOPIC t SET ssl.key.password INVALID_CONFIG}]",
		},
		{
			&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
				{Name: "a", Mechanism: 2, Salt: []byte(secret), SaltedPassword: []byte(secret)},
			}},
			&kmsg.AlterUserSCRAMCredentialsResponse{Results: []kmsg.AlterUserSCRAMCredentialsResponseResult{{User: "a", ErrorCode: 31}}},
			"[{USER a SET SCRAM-SHA-512 CLUSTER_AUTHORIZATION_FAILED}]",
		},
		{
			&kmsg.CreateDelegationTokenRequest{},
			&kmsg.CreateDelegationTokenResponse{TokenID: "id", PrincipalType: "User", PrincipalName: "a", HMAC: []byte(secret)},
			`[{DELEGATION_TOKEN id owner="User:a" OK}]`,
		},
		{
			&kmsg.ExpireDelegationTokenRequest{HMAC: []byte(secret)}, &kmsg.ExpireDelegationTokenResponse{ExpiryTimestamp: 5},
			"[{DELEGATION_TOKEN  expiry_ms=5 OK}]",
		},
		{
			&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
				Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id"}, {Type: "user", Name: new("a")}},
				Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1000}},
			}}},
			&kmsg.AlterClientQuotasResponse{Entries: []kmsg.AlterClientQuotasResponseEntry{{
				Entity: []kmsg.AlterClientQuotasResponseEntryEntity{{Type: "user", Name: new("a")}, {Type: "client-id"}}, ErrorCode: 42,
			}}},
			"[{QUOTA user=a,client-id=<default> SET producer_byte_rate=1000 INVALID_REQUEST}]",
		},
	} {
		var list []Resource
		describers[kmsg.Key(c.req.Key())](config.NewTable(), c.req, c.resp, func(r Resource) { list = append(list, r) })
		if got := fmt.Sprint(list); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

func TestEveryAdministrativeRequestIsCovered(t *testing.T) {
	notFromAdministrators := []kmsg.Key{kmsg.AlterPartition, kmsg.DeleteShareGroupState}
	for key := range int16(kmsg.MaxKey + 1) {
		name, req := kmsg.NameForKey(key), kmsg.RequestForKey(key)
		changes := slices.ContainsFunc([]string{"Create", "Delete", "Alter", "Unregister"}, func(verb string) bool { return strings.Contains(name, verb) })
		if describers[kmsg.Key(key)] != nil {
			describers[kmsg.Key(key)](nil, req, req.ResponseKind(), func(Resource) {}) // panics if the row has the types of another request
		} else if changes && !slices.Contains(notFromAdministrators, kmsg.Key(key)) {
			t.Errorf("%s is not audited", name)
		}
	}
}

// A client can repeat an item in a few bytes, and needs no rights to have it refused.
func TestRepeatedItemsTakeLittleMemory(t *testing.T) {
	const repeats = 5000
	long := strings.Repeat("x", maxNameBytes)
	configs := &kmsg.AlterConfigsRequest{Resources: make([]kmsg.AlterConfigsRequestResource, repeats)}
	configs.Resources[0].Configs = slices.Repeat([]kmsg.AlterConfigsRequestResourceConfig{{Name: long}}, 10)
	for req, resp := range map[kmsg.Request]kmsg.Response{
		configs: &kmsg.AlterConfigsResponse{Resources: slices.Repeat([]kmsg.AlterConfigsResponseResource{{ErrorCode: 42}}, repeats)},
		&kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: slices.Repeat([]int32{1 << 30}, maxListed)}},
		}}}: &kmsg.AlterPartitionAssignmentsResponse{ErrorCode: 31, Topics: []kmsg.AlterPartitionAssignmentsResponseTopic{{
			Partitions: make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition, repeats),
		}}},
	} {
		var before, after runtime.MemStats
		l := New(1, config.NewTable(), nil, slog.New(slog.DiscardHandler), ServerLog{})
		runtime.ReadMemStats(&before)
		l.Answered(from("mallory", "10.0.0.1"), req, resp)
		runtime.ReadMemStats(&after)
		if each := (after.TotalAlloc - before.TotalAlloc) / repeats; each > 200 {
			t.Errorf("%s: %d bytes for each repetition", kmsg.NameForKey(req.Key()), each)
		}
	}
}
