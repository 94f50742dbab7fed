package meta

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"millrace/segment/batch"
)

// kafkaRecords is the records in testdata: what type each is and its bytes.
func kafkaRecords(t testing.TB) (types []string, values [][]byte) {
	t.Helper()
	f, err := os.Open("testdata/kafka-4.4-records.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for s := bufio.NewScanner(f); s.Scan(); {
		name, text, ok := strings.Cut(s.Text(), " ")
		if !ok || name == "#" {
			continue
		}
		value, err := hex.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		types, values = append(types, name), append(values, value)
	}
	return types, values
}

func TestKafkasOwnRecordsAreRead(t *testing.T) {
	types, values := kafkaRecords(t)
	if len(types) < 10 {
		t.Fatalf("%d records in testdata", len(types))
	}
	for i, value := range values {
		c, err := DecodeRecord(value)
		if err != nil {
			t.Errorf("%s: %v", types[i], err)
			continue
		}
		name, _, _ := strings.Cut(types[i], "/")
		if got := strings.TrimPrefix(fmt.Sprintf("%T", c), "*meta."); got != name {
			t.Errorf("%s read as %s", types[i], got)
		}
		// Where the same version is written here, the bytes are the same.
		switch c.(type) {
		case *TopicRecord, *PartitionRecord, *ConfigRecord, *RemoveTopicRecord, *FeatureLevelRecord, *UnregisterBrokerRecord,
			*opaqueRecord, *NoOpRecord, *clearELRRecord, *AccessControlEntryRecord, *RemoveAccessControlEntryRecord, *ClientQuotaRecord,
			*UserScramCredentialRecord, *RemoveUserScramCredentialRecord, *DelegationTokenRecord, *RemoveDelegationTokenRecord:
			if again := encodeRecord(c); !bytes.Equal(again, value) {
				t.Errorf("%s written as %x, Kafka has %x", types[i], again, value)
			}
		}
	}
}

// A round trip would not notice a wrong tag or a wrong order, because one layout serves both directions.
func TestRecordsKeepTheirBytes(t *testing.T) {
	id, idHex := ID{0: 7}, "07"+strings.Repeat("00", 15)
	for text, record := range map[string]Change{
		"010502 00000009 ID 0b 00050200000001 010400000002 02050200000003 03050200000004 040101 050101 06050200000006 " +
			"07050200000007 081102ID 904e0101 914e08000000000000000a": &PartitionChangeRecord{
			Partition: 9, TopicID: id, ISR: []int32{1}, Leader: 2, Replicas: []int32{3}, RemovingReplicas: []int32{4},
			AddingReplicas: []int32{}, LeaderRecoveryState: 1, EligibleLeaders: []int32{6}, LastKnownELR: []int32{7},
			Directories: []ID{id}, Unclean: true, CutTo: new(int64(10)),
		},
		"010302 00000009 ID 0200000001 0200000002 0200000003 01 00000004 00000005 00000006 02ID " +
			"05 000101 01050200000007 020101 904e0400000008 914e08000000000000000a": &PartitionRecord{
			Partition: 9, TopicID: id, Replicas: []int32{1}, ISR: []int32{2}, RemovingReplicas: []int32{3}, AddingReplicas: []int32{},
			Leader: 4, LeaderEpoch: 5, PartitionEpoch: 6, Directories: []ID{id}, LeaderRecoveryState: 1,
			EligibleLeaders: []int32{7}, LastKnownELR: []int32{}, UncleanEpoch: 8, CutTo: new(int64(10)),
		},
		"010003 00000001 00 ID 0000000000000002 02 0261 0262 0003 0004 00 02 0263 0005 0006 00 0264 01 00 " +
			"01 001102ID": &RegisterBrokerRecord{
			BrokerID: 1, IncarnationID: id, BrokerEpoch: 2, EndPoints: []BrokerEndPoint{{"a", "b", 3, 4}},
			Features: []BrokerFeature{{"c", 5, 6}}, Rack: new("d"), Fenced: true, LogDirs: []ID{id},
		},
		"011102 00000001 0000000000000002 03 0001ff 010101 021102ID": &BrokerRegistrationChangeRecord{1, 2, -1, 1, []ID{id}},
		"010f00 00000001 0000000000000002 0000000000000003 00":       &ProducerIDsRecord{1, 2, 3},
	} {
		value := encodeRecord(record)
		if want := strings.NewReplacer(" ", "", "ID", idHex).Replace(text); hex.EncodeToString(value) != want {
			t.Errorf("%T is written as %x, want %s", record, value, want)
		}
		if got, err := DecodeRecord(value); err != nil || !reflect.DeepEqual(got, record) {
			t.Errorf("wrote %+v, read %+v, %v", record, got, err)
		}
	}
}

func anyInt32s(t *rapid.T, name string) []int32 {
	// Nil and empty differ in changes.
	if rapid.Bool().Draw(t, name+" nil") {
		return nil
	}
	return rapid.SliceOfN(rapid.Int32(), 0, 5).Draw(t, name)
}

func anyIDs(t *rapid.T, n int) []ID {
	out := make([]ID, n)
	for i := range out {
		out[i] = anyID(t)
	}
	return out
}

func anyID(t *rapid.T) (id ID) {
	copy(id[:], rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, "id"))
	return id
}

func anyText(t *rapid.T, name string) string { return rapid.StringN(0, 20, 60).Draw(t, name) }

func anyOptional(t *rapid.T, name string) *string {
	if rapid.Bool().Draw(t, name+" nil") {
		return nil
	}
	s := anyText(t, name)
	return &s
}

func anyChange(t *rapid.T) Change {
	i32, i64, i16, i8 := rapid.Int32(), rapid.Int64(), rapid.Int16(), rapid.Int8()
	switch rapid.IntRange(0, 10).Draw(t, "type") {
	case 0:
		return &TopicRecord{Name: anyText(t, "name"), ID: anyID(t)}
	case 1:
		n := rapid.IntRange(0, 4).Draw(t, "replicas")
		return &PartitionRecord{
			Partition: i32.Draw(t, "partition"), TopicID: anyID(t),
			Replicas: rapid.SliceOfN(i32, n, n).Draw(t, "replicas"), ISR: rapid.SliceOfN(i32, 0, n).Draw(t, "isr"),
			RemovingReplicas: rapid.SliceOfN(i32, 0, n).Draw(t, "removing"), AddingReplicas: rapid.SliceOfN(i32, 0, n).Draw(t, "adding"),
			Leader: i32.Draw(t, "leader"), LeaderRecoveryState: i8.Draw(t, "state"),
			LeaderEpoch: i32.Draw(t, "epoch"), PartitionEpoch: i32.Draw(t, "partition epoch"),
			Directories: anyIDs(t, n), EligibleLeaders: anyInt32s(t, "elr"), LastKnownELR: anyInt32s(t, "last elr"),
		}
	case 2:
		return &ConfigRecord{Resource{ResourceType(i8.Draw(t, "type")), anyText(t, "resource")}, anyText(t, "key"), anyOptional(t, "value")}
	case 3:
		c := &PartitionChangeRecord{
			Partition: i32.Draw(t, "partition"), TopicID: anyID(t), ISR: anyInt32s(t, "isr"), Leader: i32.Draw(t, "leader"),
			Replicas: anyInt32s(t, "replicas"), RemovingReplicas: anyInt32s(t, "removing"), AddingReplicas: anyInt32s(t, "adding"),
			LeaderRecoveryState: i8.Draw(t, "state"), EligibleLeaders: anyInt32s(t, "elr"), LastKnownELR: anyInt32s(t, "last elr"),
		}
		if rapid.Bool().Draw(t, "directories") {
			c.Directories = anyIDs(t, rapid.IntRange(0, 3).Draw(t, "count"))
		}
		return c
	case 4:
		return &RemoveTopicRecord{anyID(t)}
	case 5:
		return &ProducerIDsRecord{i32.Draw(t, "broker"), i64.Draw(t, "epoch"), i64.Draw(t, "next")}
	case 6:
		return &FeatureLevelRecord{anyText(t, "name"), i16.Draw(t, "level")}
	case 7:
		return &UnregisterBrokerRecord{i32.Draw(t, "broker"), i64.Draw(t, "epoch")}
	case 8:
		c := &BrokerRegistrationChangeRecord{i32.Draw(t, "broker"), i64.Draw(t, "epoch"), i8.Draw(t, "fenced"), i8.Draw(t, "stopping"), nil}
		if n := rapid.IntRange(-1, 3).Draw(t, "log dirs"); n >= 0 {
			c.LogDirs = anyIDs(t, n)
		}
		return c
	case 9:
		return &clearELRRecord{anyText(t, "name")}
	}
	r := &RegisterBrokerRecord{
		BrokerID: i32.Draw(t, "broker"), IncarnationID: anyID(t), BrokerEpoch: i64.Draw(t, "epoch"),
		Rack: anyOptional(t, "rack"), Fenced: rapid.Bool().Draw(t, "fenced"), InControlledShutdown: rapid.Bool().Draw(t, "stopping"),
	}
	if n := rapid.IntRange(0, 3).Draw(t, "log dirs"); n > 0 {
		r.LogDirs = anyIDs(t, n)
	}
	for range rapid.IntRange(0, 3).Draw(t, "endpoints") {
		r.EndPoints = append(r.EndPoints, BrokerEndPoint{anyText(t, "name"), anyText(t, "host"), rapid.Uint16().Draw(t, "port"), i16.Draw(t, "protocol")})
	}
	for range rapid.IntRange(0, 3).Draw(t, "features") {
		r.Features = append(r.Features, BrokerFeature{anyText(t, "name"), i16.Draw(t, "min"), i16.Draw(t, "max")})
	}
	return r
}

func TestRecordsAreReadAsTheyWereWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := anyChange(t)
		got, err := DecodeRecord(encodeRecord(c))
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		if !reflect.DeepEqual(got, c) {
			t.Fatalf("wrote %+v, read %+v", c, got)
		}
	})
}

func TestBatchesAreReadAsTheyWereWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var changes, got []Change
		for range rapid.IntRange(1, 20).Draw(t, "changes") {
			changes = append(changes, anyChange(t))
		}
		batches := buildBatches(changes, 1234, rapid.IntRange(1, 2000).Draw(t, "max bytes"))
		for _, b := range batches {
			err := EachRecord(b, func(value []byte) error {
				c, err := DecodeRecord(value)
				got = append(got, c)
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if len(batches) > 1 {
			_, begins := got[0].(*beginTransactionRecord)
			_, ends := got[len(got)-1].(*endTransactionRecord)
			if !begins || !ends {
				t.Fatalf("%d batches are not enclosed in a transaction", len(batches))
			}
			got = got[1 : len(got)-1]
		}
		if !reflect.DeepEqual(got, changes) {
			t.Fatalf("wrote %+v, read %+v", changes, got)
		}
	})
}

func TestUnknownRecordsAreRefused(t *testing.T) {
	for name, value := range map[string][]byte{
		"nothing":            {},
		"no version":         {1, 2},
		"frame version 0":    {0, 2, 0, 1, 0},
		"frame version 2":    append([]byte{2}, encodeRecord(&RemoveTopicRecord{})[1:]...),
		"type past the last": {1, 120, 0, 0},
		"topic, version 1":   {1, 2, 1, 2, 'a'},
		"cut topic":          encodeRecord(&TopicRecord{Name: "abc"})[:8],
		"cut array":          {1, 3, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f},
		"tag past the end":   append(encodeRecord(&TopicRecord{Name: "abc"})[:23], 1, 9, 0xff, 0xff, 3),
	} {
		if c, err := DecodeRecord(value); err == nil {
			t.Errorf("%s: read as %+v", name, c)
		}
	}
}

func FuzzDecodeRecord(f *testing.F) {
	_, values := kafkaRecords(f)
	for _, v := range values {
		f.Add(v)
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		c, err := DecodeRecord(value)
		if err != nil {
			return
		}
		again, err := DecodeRecord(encodeRecord(c))
		if err != nil {
			t.Fatalf("%+v, read from %x, is written as what cannot be read: %v", c, value, err)
		}
		_ = c.apply(newDraft(&Image{})) // must not panic
		_ = again.apply(newDraft(&Image{}))
	})
}

func FuzzReplayBatch(f *testing.F) {
	// Small seeds: the fuzzer spends its time on minimizing large ones.
	f.Add([]byte(buildBatch([][]byte{encodeRecord(&beginTransactionRecord{}), encodeRecord(&endTransactionRecord{})}, 1)))
	f.Add([]byte(buildBatch([][]byte{encodeRecord(&TopicRecord{"a", ID{1}}), encodeRecord(&PartitionRecord{TopicID: ID{1}})}, 1)))
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) >= batch.HeaderSize {
			// A right checksum lets the fuzzer past it.
			binary.BigEndian.PutUint32(b[17:], batch.UpdateCRC(0, b[batch.CRCStart:]))
		}
		r := replayer{draft: newDraft(&Image{Version: -1})}
		if err := r.batch(batch.Batch(b)); err == nil && r.next <= 0 {
			t.Fatalf("a batch of %d bytes was replayed and nothing came of it", len(b))
		}
	})
}
