package inspect

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"

	"millrace/broker/meta"
	"millrace/tools/client/configtable"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// decoderOf returns the formatter for the records of a topic, which is "" if it is unknown.
func decoderOf(topic string) func(key, value []byte) string {
	switch topic {
	case "__consumer_offsets":
		return offsetsRecord
	case "__transaction_state":
		return transactionRecord
	case "__cluster_metadata":
		return metadataRecord
	case "":
		return unknownRecord
	}
	return rawRecord
}

// offsetsRecord formats a group coordinator record: a committed offset or a classic group's state.
func offsetsRecord(key, value []byte) string {
	if len(key) >= 2 {
		switch version := binary.BigEndian.Uint16(key); version {
		case 0, 1:
			return decodedRecord(key, value, &kmsg.OffsetCommitKey{}, &kmsg.OffsetCommitValue{})
		case 2:
			return decodedRecord(key, value, &kmsg.GroupMetadataKey{}, &kmsg.GroupMetadataValue{})
		}
	}
	return rawRecord(key, value)
}

// transactionRecord formats a transaction coordinator record: the state of a transactional ID.
func transactionRecord(key, value []byte) string {
	return decodedRecord(key, value, &kmsg.TxnMetadataKey{}, &kmsg.TxnMetadataValue{})
}

func rawRecord(key, value []byte) string {
	return fmt.Sprintf("key: %s payload: %s", text(key), text(value))
}

// decodedRecord formats a record by reading it into k and v, as far as that succeeds.
func decodedRecord(key, value []byte, k, v interface{ ReadFrom([]byte) error }) string {
	if k.ReadFrom(key) != nil {
		return rawRecord(key, value)
	}
	if value == nil {
		return fmt.Sprintf("key: %s payload: null", asJSON(k))
	}
	if v.ReadFrom(value) != nil {
		return fmt.Sprintf("key: %s payload: %s", asJSON(k), text(value))
	}
	return fmt.Sprintf("key: %s payload: %s", asJSON(k), asJSON(v))
}

// unknownRecord formats a record of a file outside a partition's directory. The file may be a copy from the
// metadata log, whose secrets must stay hidden.
func unknownRecord(key, value []byte) string {
	switch c, _ := meta.DecodeRecord(value); c.(type) {
	case *meta.UserScramCredentialRecord, *meta.ConfigRecord:
		return metadataRecord(key, value)
	}
	return rawRecord(key, value)
}

// metadataRecord formats a record of the metadata log.
func metadataRecord(_, value []byte) string {
	c, err := meta.DecodeRecord(value)
	if err != nil {
		return fmt.Sprintf("payload: %d bytes (%v)", len(value), err) // the bytes may hold a secret
	}
	if r, ok := c.(*meta.ConfigRecord); ok && r.Value != nil && meta.IsSecretConfig(configtable.All(), r.Type, r.Key) {
		r.Value = new(meta.Secret(nil).String())
	}
	return fmt.Sprintf("payload: %s %s", strings.TrimPrefix(fmt.Sprintf("%T", c), "*meta."), asJSON(c))
}

// controlRecord formats a transaction marker or a KRaft control record.
func controlRecord(key, value []byte) string {
	if len(key) < 4 {
		return "control: key " + text(key)
	}
	names := []string{"ABORT", "COMMIT", "LEADER_CHANGE", "SNAPSHOT_HEADER", "SNAPSHOT_FOOTER", "KRAFT_VERSION", "KRAFT_VOTERS"}
	kind := int16(binary.BigEndian.Uint16(key[2:]))
	name := fmt.Sprintf("type %d", kind)
	if kind >= 0 && int(kind) < len(names) {
		name = names[kind]
	}
	if kind <= 1 && len(value) >= 6 {
		return fmt.Sprintf("endTxnMarker: %s coordinatorEpoch: %d", name, int32(binary.BigEndian.Uint32(value[2:])))
	}
	return "control: " + name
}

func asJSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprintf("%+v", v)
	}
	return string(b)
}
