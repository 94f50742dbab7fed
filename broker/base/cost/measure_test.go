package cost

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// eachVersion calls f with an empty request of each version of each API that clients send and kmsg decodes.
func eachVersion(f func(req kmsg.Request)) {
	for key := range int16(kmsg.MaxKey + 1) {
		latest := kmsg.RequestForKey(key)
		if latest == nil || key == kmsg.Fetch.Int16() || key >= 4 && key <= 7 {
			continue
		}
		for version := range latest.MaxVersion() + 1 {
			req := kmsg.RequestForKey(key)
			req.SetVersion(version)
			f(req)
		}
	}
}

func nameOf(req kmsg.Request) string {
	return fmt.Sprintf("%s v%d", kmsg.NameForKey(req.Key()), req.GetVersion())
}

// fill gives random contents to a message, with at least least elements in each array.
func fill(r *rand.Rand, v reflect.Value, least int) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(strings.Repeat("n", least+r.IntN(200)))
	case reflect.Pointer:
		if least > 0 || r.IntN(3) > 0 {
			v.Set(reflect.New(v.Type().Elem()))
			fill(r, v.Elem(), least)
		}
	case reflect.Slice:
		n := least + r.IntN(3)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			fill(r, v.Index(i), least)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() && v.Type().Field(i).Name != "Version" {
				fill(r, v.Field(i), least)
			}
		}
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(r.Int64N(100))
	}
}

// countItems counts the array elements of a decoded message.
func countItems(v reflect.Value) (n int) {
	switch v.Kind() {
	case reflect.Pointer:
		return countItems(v.Elem())
	case reflect.Slice:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			n += 1 + countItems(v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			n += countItems(v.Field(i))
		}
	}
	return n
}

func decode(like kmsg.Request, body []byte) (kmsg.Request, error) {
	req := kmsg.RequestForKey(like.Key())
	req.SetVersion(like.GetVersion())
	return req, req.ReadFrom(body)
}

// hasTaggedFields lists the requests between nodes of Kafka that have known tagged fields, which Measure does not expect.
var hasTaggedFields = map[kmsg.Key]bool{kmsg.FetchSnapshot: true, kmsg.BrokerHeartbeat: true}

func TestMeasureAgreesWithTheDecoder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	eachVersion(func(req kmsg.Request) {
		for i := 0; i < 10 && !hasTaggedFields[kmsg.Key(req.Key())]; i++ {
			fill(r, reflect.ValueOf(req).Elem(), 0)
			body := req.AppendTo(nil)
			decoded, err := decode(req, body)
			if err != nil {
				t.Fatal(err)
			}
			size, err := Measure(req.Key(), req.GetVersion(), body)
			if want := countItems(reflect.ValueOf(decoded)); err != nil || size.Items != want {
				t.Errorf("%s: %d items and error %v, want %d items", nameOf(req), size.Items, err, want)
				return
			}
			if len(body) == 0 {
				return
			}
			if _, err := Measure(req.Key(), req.GetVersion(), body[:len(body)-1]); err == nil {
				t.Errorf("%s: Measure has not read the last byte", nameOf(req))
				return
			}
		}
	})
}

func FuzzMeasure(f *testing.F) {
	r := rand.New(rand.NewPCG(3, 4))
	var requests []kmsg.Request
	eachVersion(func(req kmsg.Request) {
		if req.GetVersion() == req.MaxVersion() && !hasTaggedFields[kmsg.Key(req.Key())] {
			fill(r, reflect.ValueOf(req).Elem(), 0)
			f.Add(uint16(len(requests)), req.AppendTo(nil))
		}
		requests = append(requests, req)
	})
	f.Fuzz(func(t *testing.T, i uint16, body []byte) {
		req := requests[int(i)%len(requests)]
		size, err := Measure(req.Key(), req.GetVersion(), body)
		decoded, decodeErr := decode(req, body)
		if decodeErr != nil || hasTaggedFields[kmsg.Key(req.Key())] {
			return
		}
		if want := countItems(reflect.ValueOf(decoded)); err != nil || size.Items < min(want, maxCounted) {
			t.Errorf("%s: %d items and error %v, want at least %d items", nameOf(req), size.Items, err, want)
		}
	})
}

func TestLimitsOfRequests(t *testing.T) {
	offsets := func(topics, nameBytes, partitions int) kmsg.Request {
		req := &kmsg.OffsetCommitRequest{Version: 8, Group: strings.Repeat("g", 249), MemberID: strings.Repeat("m", 100)}
		for range topics {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{
				Topic: strings.Repeat("t", nameBytes), Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, partitions),
			})
		}
		return req
	}
	tagged := &kmsg.HeartbeatRequest{Version: 4}
	for tag := range uint32(100) {
		tagged.UnknownTags.Set(tag, nil)
	}
	for name, c := range map[string]struct {
		bound Bound
		req   kmsg.Request
		want  Limit
	}{
		"100,000 partitions":      {Partitions, offsets(1, 249, 100_000), ""},
		"100,000 topics":          {Partitions, &kmsg.OffsetFetchRequest{Version: 7, Topics: topicsWithAPartition(100_000)}, ""},
		"the longest ID":          {Single, &kmsg.HeartbeatRequest{Version: 4, Group: strings.Repeat("g", 32_767)}, ""},
		"a longer ID":             {Single, &kmsg.HeartbeatRequest{Version: 4, Group: strings.Repeat("g", 32_768)}, NameBytes},
		"a long name, often used": {Partitions, offsets(1, 32_000, 10_000), NameUseBytes},
		"too many partitions":     {Partitions, offsets(3, 1, 100_000), Items},
		"tagged fields":           {Single, tagged, Items},
		"many bytes":              {Single, &kmsg.RenewDelegationTokenRequest{HMAC: make([]byte, 1<<20)}, RequestBytes},
		"a long config value": {Topics, &kmsg.AlterConfigsRequest{Version: 2, Resources: []kmsg.AlterConfigsRequestResource{
			{Configs: []kmsg.AlterConfigsRequestResourceConfig{{Value: new(strings.Repeat("v", 1<<20))}}},
		}}, ""},
	} {
		size, err := Measure(c.req.Key(), c.req.GetVersion(), c.req.AppendTo(nil))
		var got Limit
		if e := c.bound.Check(size); e != nil {
			got = e.Limit
		}
		if err != nil || got != c.want {
			t.Errorf("%s: exceeds %q with %+v and error %v, want %q", name, got, size, err, c.want)
		}
	}
}

func topicsWithAPartition(n int) []kmsg.OffsetFetchRequestTopic {
	topics := make([]kmsg.OffsetFetchRequestTopic, n)
	for i := range topics {
		topics[i] = kmsg.OffsetFetchRequestTopic{Topic: fmt.Sprint("a-topic-of-some-team-", i), Partitions: []int32{0}}
	}
	return topics
}

func TestEncodedBytesIsEnough(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	eachVersion(func(req kmsg.Request) {
		resp := req.ResponseKind()
		fill(r, reflect.ValueOf(resp).Elem(), 0)
		f, n := footprintOf(resp), len(resp.AppendTo(nil))
		const tagHeaders = 32
		if n > f.encoded+tagHeaders || f.encoded > f.memory {
			t.Errorf("%s: %d bytes are estimated as %+v", nameOf(req), n, f)
		}
	})
}
