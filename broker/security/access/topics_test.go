package access

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/broker/security/auth"
	"millrace/net/server"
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

var ann = server.Client{Host: "10.0.0.1", Principal: server.Principal{Name: "User:ann"}}

type right struct {
	op operation
	resource
}

type fixedImage struct{ im *meta.Image }

func (f fixedImage) Image() *meta.Image { return f.im }

// guardWith returns the Guard of a cluster in which ann has the given rights.
func guardWith(t metatest.Failer, im *meta.Image, rights ...right) *Guard {
	for _, r := range rights {
		im = metatest.With(t, im, &meta.AccessControlEntryRecord{ID: meta.NewID(), ACL: meta.ACL{
			Pattern:   meta.Pattern{ResourceType: r.kind, PatternType: kmsg.ACLResourcePatternTypeLiteral, ResourceName: r.name},
			Principal: ann.Principal.Name, Host: "*", Operation: r.op, Permission: kmsg.ACLPermissionTypeAllow,
		}})
	}
	a := auth.New(config.Authorization{Enabled: true}, nil)
	a.Load(fixedImage{im})
	return NewGuard(a, fixedImage{im}.Image)
}
