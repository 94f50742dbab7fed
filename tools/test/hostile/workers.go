package hostile

import (
	"bytes"
	"context"
	"errors"
	"math"
	"net/url"
	"regexp"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension/sessionless"
	"millrace/tools/client/queues"
	"millrace/tools/test/rig"
)

// workedTopics each have a share group of the same name, so workers can receive from them. They keep their records.
var workedTopics = []string{jobsTopic, largeTopic, wideTopic}

func prepareWorkedTopics(ctx context.Context, c *cluster, client *kgo.Client) (err error) {
	for _, topic := range workedTopics {
		err = errors.Join(err, rig.ConfigureGroup(ctx, c.Bootstrap(), c, topic, map[string]string{"share.auto.offset.reset": "earliest"}),
			queues.EnsureGroup(ctx, client, topic, topic))
	}
	return err
}

// workerAttacks returns the attacks of workers without a share session.
func workerAttacks(d *tenantData) (attacks []attack) {
	for _, topic := range workedTopics {
		attacks = append(attacks, attack{name: "workers: receive and release from " + topic, prepare: func() func(context.Context, *cluster, int, string) {
			return func(ctx context.Context, c *cluster, node int, user string) {
				receiveAnd(ctx, c.Nodes[node].HTTP, user, topic, "release")
			}
		}})
	}
	return append(attacks,
		sending("workers: wait for many partitions", neverRead, func() []byte { return frameOf(d.fetchWithoutSession(wideTopic, 0), 0) }),
		sending("workers: pipeline the fetches of a session", neverRead, d.pipelinedShareFetches),
		sending("workers: lock jobs with ever new tokens", inTurn, func() []byte { return frameOf(d.fetchWithoutSession(jobsTopic, math.MaxInt32), 0) }))
}

// pipelinedShareFetches returns frames that open a session with many partitions, and continue it with tiny requests that wait.
func (d *tenantData) pipelinedShareFetches() (frames []byte) {
	req := d.fetchWithoutSession(wideTopic, 1)
	req.MinBytes = 1 << 20
	for req.ShareSessionEpoch = 0; req.ShareSessionEpoch < 900; req.ShareSessionEpoch++ {
		frames, req.Topics = append(frames, frameOf(req, 0)...), nil
	}
	return frames
}

func (d *tenantData) fetchWithoutSession(topic string, maxRecords int32) *kmsg.ShareFetchRequest {
	t := kmsg.ShareFetchRequestTopic{TopicID: d.ids[topic]}
	for p := range int32(200) {
		t.Partitions = append(t.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
	}
	return &kmsg.ShareFetchRequest{
		Version: 2, GroupID: &topic, MemberID: new(fresh), ShareSessionEpoch: sessionless.Epoch, Topics: []kmsg.ShareFetchRequestTopic{t},
		MaxWaitMillis: math.MaxInt32, MaxBytes: math.MaxInt32, MaxRecords: maxRecords,
	}
}

var receiptField = regexp.MustCompile(`"receipt":"([\w-]+)"`)

// receiveAnd receives jobs and sends their receipts to the route verb. It also leaves many long polls waiting, when the topic has no jobs.
func receiveAnd(ctx context.Context, addr, user, topic, verb string) {
	path := "/v1/queues/" + topic
	for sends := 0; sends < maxSends && ctx.Err() == nil; sends++ {
		var page bytes.Buffer
		_ = call(ctx, addr, user, route{"POST", path + "/receive", url.Values{"max": {"100"}, "wait": {"60"}}}, nil, &page)
		receipts := url.Values{}
		for _, m := range receiptField.FindAllSubmatch(page.Bytes(), -1) {
			receipts.Add("receipt", string(m[1]))
		}
		_ = call(ctx, addr, user, route{"POST", path + "/" + verb, receipts}, nil, &page)
	}
}
