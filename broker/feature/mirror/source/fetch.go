package source

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/wire"
)

// FetchByIDSince is the first version of Fetch that names topics by ID.
const FetchByIDSince = 13

// Fetched is a Fetch response.
type Fetched struct {
	ThrottleMs int32
	ErrorCode  int16
	SessionID  int32
	Partitions []FetchedPartition
}

// FetchedPartition is one partition of a Fetch response. Its slices refer to the response.
type FetchedPartition struct {
	Topic                   []byte // the name, or from FetchByIDSince on the ID
	Index                   int32
	ErrorCode               int16
	HighWatermark, LogStart int64
	Records                 []byte
}

// Fetch sends req in the version that the caller has set, which must not be above that of Version. It decodes the response
// into out, and calls use, during which out is valid. A response with more than maxPartitions is malformed.
func (c *Conn) Fetch(ctx context.Context, req *kmsg.FetchRequest, maxPartitions int, out *Fetched, use func()) error {
	if req.Version < 0 {
		return fmt.Errorf("%w Fetch in a version that a mirror can use", ErrUnsupported)
	}
	req.ReplicaID = -1
	if c.millrace {
		req.ReplicaID = wire.MirrorReplica
	}
	return c.exchange(ctx, req, c.memory.maxFetchResponseBytes(), func(body []byte) error {
		defer func() { clear(out.Partitions) }()
		if !out.decode(req.Version, body, maxPartitions) {
			return ErrMalformed
		}
		use()
		return nil
	})
}

// fetchReader reads the fields of versions 11 to 13. kmsg would allocate for aborted transactions and tagged fields without a bound.
type fetchReader struct {
	kbin.Reader
	flexible bool
}

func (r *fetchReader) arrayLen() int32 {
	if r.flexible {
		return r.CompactArrayLen()
	}
	return r.ArrayLen()
}

func (r *fetchReader) endStruct() {
	if r.flexible {
		kmsg.SkipTags(&r.Reader)
	}
}

func (f *Fetched) decode(version int16, body []byte, maxPartitions int) bool {
	r := fetchReader{kbin.Reader{Src: body}, version >= 12}
	f.ThrottleMs, f.ErrorCode, f.SessionID, f.Partitions = r.Int32(), r.Int16(), r.Int32(), f.Partitions[:0]
	for topics := r.arrayLen(); topics > 0 && r.Ok(); topics-- {
		var topic []byte
		switch {
		case version >= FetchByIDSince:
			topic = r.Span(len(meta.ID{}))
		case r.flexible:
			topic = r.CompactBytes()
		default:
			topic = r.Span(int(r.Int16()))
		}
		for n := r.arrayLen(); n > 0 && r.Ok(); n-- {
			if len(f.Partitions) == maxPartitions {
				return false
			}
			f.Partitions = append(f.Partitions, r.partition(topic))
		}
		r.endStruct()
	}
	return r.Ok()
}

func (r *fetchReader) partition(topic []byte) FetchedPartition {
	p := FetchedPartition{Topic: topic, Index: r.Int32(), ErrorCode: r.Int16(), HighWatermark: r.Int64()}
	r.Int64() // last stable offset
	p.LogStart = r.Int64()
	for aborted := r.arrayLen(); aborted > 0 && r.Ok(); aborted-- {
		r.Span(16)
		r.endStruct()
	}
	r.Int32() // preferred read replica
	if r.flexible {
		p.Records = r.CompactNullableBytes()
	} else {
		p.Records = r.NullableBytes()
	}
	r.endStruct()
	return p
}
