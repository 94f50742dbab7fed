package access

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
)

func TestADeletionReachesOnlyAllowedTopicsAndRevealsNoHiddenOnes(t *testing.T) {
	empty := metatest.Image(t, nil)
	rapid.Check(t, func(t *rapid.T) {
		im, req := empty, &kmsg.DeleteTopicsRequest{Version: 6}
		type result struct {
			name string
			id   meta.ID
			code int16 // 0 if the handler gets the topic
		}
		var rights []right
		want := map[result]bool{}
		for _, name := range []string{"a", "b", "c"} {
			op := rapid.SampledFrom([]operation{del, describe, create}).Draw(t, "right") // Create does not imply Describe
			id, exists, byID := meta.NewID(), rapid.Bool().Draw(t, "exists"), rapid.Bool().Draw(t, "by ID")
			if exists {
				im = metatest.With(t, im, metatest.Topic(name, id, 1, nil)...)
			}
			asked := kmsg.DeleteTopicsRequestTopic{Topic: &name}
			if byID {
				asked = kmsg.DeleteTopicsRequestTopic{TopicID: id}
			}
			r := result{orEmpty(asked.Topic), asked.TopicID, kerr.TopicAuthorizationFailed.Code}
			switch {
			case byID && !exists:
				r.code = kerr.UnknownTopicID.Code
			case op == del:
				r.code = 0
			case op == describe && !exists:
				r.code = kerr.UnknownTopicOrPartition.Code
			case op == describe:
				r.name = name
			}
			rights, req.Topics, want[r] = append(rights, right{op, topic(name)}), append(req.Topics, asked), true
		}
		resp := &kmsg.DeleteTopicsResponse{}
		reply := guardWith(t, im, rights...).Admit(DeleteTopics, ann, req, func(r kmsg.Response) { resp = r.(*kmsg.DeleteTopicsResponse) })
		if reply != nil {
			for _, asked := range req.Topics {
				resp.Topics = append(resp.Topics, kmsg.DeleteTopicsResponseTopic{Topic: asked.Topic, TopicID: asked.TopicID})
			}
			reply(resp)
		}
		for _, got := range resp.Topics {
			delete(want, result{orEmpty(got.Topic), got.TopicID, got.ErrorCode})
		}
		if len(resp.Topics) != 3 || len(want) > 0 {
			t.Fatalf("the response %+v lacks %+v", resp.Topics, want)
		}
	})
}
