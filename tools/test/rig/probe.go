package rig

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire/wiretest/rawconn"
)

// probeEvery is how often a starting broker is polled. A regular client's backoff would add tenths of a second to the
// measured startup time.
const probeEvery = 2 * time.Millisecond

// awaitServing waits until the broker answers ListOffsets for every partition of the topic, or ApiVersions if topic is
// "".
func awaitServing(ctx context.Context, addr, topic string, partitions int) error {
	if err := Retry(ctx, probeEvery, func() error { return serves(addr, topic, partitions) }); err != nil {
		return fmt.Errorf("wait for %s to serve: %w (last: %w)", addr, context.Cause(ctx), err)
	}
	return nil
}

// serves makes one attempt.
func serves(addr, topic string, partitions int) error {
	c, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		return err
	}
	version := kmsg.NewPtrApiVersionsRequest()
	version.Version = 0
	if err := RoundTrip(c, version, kmsg.NewPtrApiVersionsResponse()); err != nil {
		return err
	}
	if topic == "" {
		return nil
	}
	req, resp := kmsg.NewPtrListOffsetsRequest(), kmsg.NewPtrListOffsetsResponse()
	req.Version, resp.Version, req.ReplicaID = 1, 1, -1
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = topic
	for i := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = int32(i), -1
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	if err := RoundTrip(c, req, resp); err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("end offset of %s-%d: %w", topic, p.Partition, err)
			}
		}
	}
	return nil
}

// RoundTrip sends a request and reads its response.
func RoundTrip(c net.Conn, req kmsg.Request, resp kmsg.Response) error {
	return rawconn.New(c, "crash").Do(req, resp)
}
