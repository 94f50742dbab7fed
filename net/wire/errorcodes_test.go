package wire

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func errorCodesOf(resp kmsg.Response) (codes []int16) {
	EachErrorCode(resp, func(code int16) { codes = append(codes, code) })
	return codes
}

func TestErrorCodesAreFoundAtEveryDepth(t *testing.T) {
	resp := &kmsg.ShareFetchResponse{Version: 2, ErrorCode: 1, Topics: []kmsg.ShareFetchResponseTopic{
		{Partitions: []kmsg.ShareFetchResponseTopicPartition{{Partition: 9}, {ErrorCode: 2, AcknowledgeErrorCode: 3}}},
		{Partitions: []kmsg.ShareFetchResponseTopicPartition{{ErrorCode: -1}}},
	}}
	if got := errorCodesOf(resp); !slices.Equal(got, []int16{1, 0, 0, 2, 3, -1, 0}) {
		t.Errorf("codes %v", got)
	}
	if n := testing.AllocsPerRun(10, func() { EachErrorCode(resp, func(int16) {}) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestAnEmptyResponseOfAnyAPIHasNoErrorCodes(t *testing.T) {
	isError := func(code int16) bool { return code != 0 }
	for key := range int16(MaxAPIKey + 1) {
		if resp := kmsg.ResponseForKey(key); resp != nil && slices.ContainsFunc(errorCodesOf(resp), isError) {
			t.Errorf("%s has error codes", kmsg.NameForKey(key))
		}
	}
}
