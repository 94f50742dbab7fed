package group

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"

	"millrace/broker/api/coordinator"
	"millrace/broker/meta"
)

// fields holds the fields of a record's key or value, by the names under which tools show them.
type fields = map[string]any

// Consumer, share and streams groups, which use the heartbeat protocols, are each stored in several records, called parts.
// partNames has the display name of each part. The field "type" of such a record shows the group's type followed by this
// name, as in "consumer_member".
var partNames = map[recordPart]string{
	groupPart: "group", assignmentPart: "assignment", memberPart: "member", targetPart: "target_assignment",
	currentPart: "current_assignment", regexPart: "regex", extraPart: "topics",
}

// RecordFields returns the main fields of a record of __consumer_offsets, for display. valueFields is nil for a tombstone. If only
// the value cannot be decoded, keyFields is returned together with the error.
func RecordFields(key, value []byte) (keyFields, valueFields map[string]any, err error) {
	k, err := decodeKey(key)
	if err == nil && k.kind == otherKind {
		err = errors.New("unknown type of record")
	}
	if err != nil {
		return nil, nil, err
	}
	keyFields = fields{"group": k.group}
	var decodeValue func([]byte) (fields, error)
	switch k.kind {
	case offsetKind:
		keyFields["type"] = "offset"
		keyFields["topic"], keyFields["partition"] = k.topic, k.partition
		decodeValue = offsetFields
	case groupKind:
		keyFields["type"] = "classic_group"
		decodeValue = classicFields
	case ownerKind: // names the user whose limits the group counts against
		keyFields["type"] = "owner"
		decodeValue = ownerFields
	case heartbeatKind:
		keyFields["type"] = k.groupType.String() + "_" + partNames[k.part]
		decodeValue = k.heartbeatFields
		if k.part == regexPart {
			keyFields["regex"] = k.name
		} else if k.part&namedParts != 0 { // any other name in a key is a member ID
			keyFields["member"] = k.name
		}
	}
	if value == nil {
		return keyFields, nil, nil
	}
	valueFields, err = decodeValue(value)
	if err != nil {
		return keyFields, nil, err
	}
	return keyFields, valueFields, nil
}

func offsetFields(value []byte) (fields, error) {
	o, err := decodeOffset(value)
	return fields{"offset": o.offset, "leader_epoch": o.leaderEpoch, "metadata": o.metadata, "commit_timestamp": o.commitMs}, err
}

func ownerFields(value []byte) (fields, error) {
	return fields{"owner": coordinator.DecodeUser(value).Name}, nil
}

func classicFields(value []byte) (fields, error) {
	v, err := decodeGroup(value)
	if err != nil {
		return nil, err
	}
	members := []fields{}
	for _, m := range v.Members {
		members = append(members, fields{
			"member": m.MemberID, "instance": m.InstanceID, "client_id": m.ClientID, "client_host": m.ClientHost,
			"session_timeout_ms": m.SessionTimeoutMillis, "rebalance_timeout_ms": m.RebalanceTimeoutMillis,
			"subscription_base64": m.Subscription, "assignment_base64": m.Assignment,
		})
	}
	return fields{
		"protocol_type": v.ProtocolType, "protocol": v.Protocol, "generation": v.Generation, "leader": v.Leader,
		"state_timestamp": v.CurrentStateTimestamp, "members": members,
	}, nil
}

// heartbeatFields decodes the value of a record of a consumer, share or streams group. It reads only the leading fields, in the
// order of Kafka's schemas, and returns an error for the parts that it does not decode. It cannot use the decoders that load a
// shard (heartbeatRules.decode), because those apply the value to a group.
func (k recordKey) heartbeatFields(value []byte) (f fields, err error) {
	err = readValue(value, func(r *kbin.Reader) {
		switch {
		case k.part == groupPart, k.part == assignmentPart:
			f = fields{"epoch": r.Int32()}
		case k.groupType == StreamsType: // the other parts of a streams group have their own layouts, and are not decoded
		case k.part == memberPart:
			f = fields{}
			if k.groupType == ConsumerType {
				f["instance"] = r.CompactNullableString()
			}
			f["rack"] = r.CompactNullableString()
			f["client_id"], f["client_host"] = r.CompactString(), r.CompactString()
			f["topics"] = readArray(r, (*kbin.Reader).CompactString)
		case k.part == targetPart:
			f = fields{"partitions": assignmentFields(r)}
		case k.part == currentPart:
			f = fields{"epoch": r.Int32(), "previous_epoch": r.Int32(), "state": r.Int8(), "partitions": assignmentFields(r)}
		}
		r.Span(len(r.Src)) // skips the fields that are not shown
	})
	if err == nil && f == nil {
		err = fmt.Errorf("the values of the type %s_%s are not decoded", k.groupType, partNames[k.part])
	}
	return f, err
}

// assignmentFields reads an assignment, and returns its partitions by topic ID.
func assignmentFields(r *kbin.Reader) map[string][]int32 {
	byTopicID := map[string][]int32{}
	for id, partitions := range readAssignment(r) {
		byTopicID[meta.ID(id).String()] = partitions
	}
	return byTopicID
}
