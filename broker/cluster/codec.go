package cluster

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/cluster/transport"
	"millrace/broker/meta"
	"millrace/net/wire"
	"millrace/replication/election"
)

// On a control connection, a request and a reply are
//
//	request  operation(1) size(4) JSON [Kafka request]
//	reply    size(4) JSON [Kafka response]
//
// The Kafka messages have no header. Unknown JSON fields are ignored, so a later version can add some.

var errMalformed = errors.New("malformed control message")

func appendJSON(b []byte, v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("encode %T: %v", v, err)) // the types hold nothing that JSON cannot express
	}
	return append(binary.BigEndian.AppendUint32(b, uint32(len(text))), text...)
}

// readJSON is the inverse of appendJSON. It returns the bytes that follow.
func readJSON(b []byte, v any) (rest []byte, err error) {
	if len(b) < 4 || int64(binary.BigEndian.Uint32(b)) > int64(len(b)-4) {
		return nil, fmt.Errorf("%w: truncated", errMalformed)
	}
	end := 4 + int(binary.BigEndian.Uint32(b))
	if err := json.Unmarshal(b[4:end], v); err != nil {
		return nil, fmt.Errorf("%w: %v", errMalformed, err)
	}
	return b[end:], nil
}

func encodeRequest(req request) []byte {
	b := appendJSON([]byte{byte(req.operation())}, req)
	if f, ok := req.(*forwardRequest); ok {
		b = f.request.AppendTo(b)
	}
	return b
}

func decodeRequest(b []byte) (request, error) {
	if len(b) == 0 || int(b[0]) >= len(operations) {
		return nil, fmt.Errorf("%w: unknown operation", errMalformed)
	}
	req := operations[b[0]].empty()
	rest, err := readJSON(b[1:], req)
	if f, ok := req.(*forwardRequest); ok && err == nil {
		err = f.decodeBody(rest)
	}
	return req, err
}

func encodeReply(r reply, err error) []byte {
	if err != nil {
		return appendJSON(nil, reply{Version: r.Version, Error: newRemoteError(err)})
	}
	b := appendJSON(nil, r)
	if r.response != nil {
		b = r.response.AppendTo(b)
	}
	if len(b) > transport.MaxReplyBytes {
		return encodeReply(r, fmt.Errorf("the controller's reply has %d bytes, but the limit is %d", len(b), transport.MaxReplyBytes))
	}
	return b
}

// decodeReply returns the reply to req, or the error that the reply holds.
func decodeReply(req request, b []byte) (r reply, err error) {
	rest, err := readJSON(b, &r)
	if err != nil {
		return reply{}, err
	}
	if r.Error != nil {
		return r, r.Error
	}
	if f, ok := req.(*forwardRequest); ok {
		r.response = f.request.ResponseKind()
		if err := wire.Guard(func() error { return r.response.ReadFrom(rest) }); err != nil {
			return reply{}, fmt.Errorf("%w: %v", errMalformed, err)
		}
	}
	return r, nil
}

// list is a slice of at most maxBatchItems elements. Without the limit, three bytes of JSON could allocate an element
// of a hundred.
type list[T any] []T

// UnmarshalJSON implements json.Unmarshaler.
func (l *list[T]) UnmarshalJSON(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	if first, err := d.Token(); err != nil || first == nil {
		return err
	} else if first != json.Delim('[') {
		return errors.New("not a list")
	}
	for *l = nil; d.More(); {
		if len(*l) == maxBatchItems {
			return fmt.Errorf("a list has more than %d elements", maxBatchItems)
		}
		var element T
		if err := d.Decode(&element); err != nil {
			return err
		}
		*l = append(*l, element)
	}
	return nil
}

// sentinels holds the errors that keep their identity between nodes, by the names under which they are sent.
var sentinels = map[string]error{
	"NotController":               meta.ErrNotController,
	"Uncertain":                   meta.ErrUncertain,
	"Rejected":                    meta.ErrRejected,
	"StaleBrokerEpoch":            election.ErrStaleBrokerEpoch,
	"DuplicateBrokerRegistration": election.ErrDuplicateBrokerRegistration,
	"UnknownTopicOrPartition":     election.ErrUnknownTopicOrPartition,
	"LogDirNotFound":              election.ErrLogDirNotFound,
	"FencedLeaderEpoch":           election.ErrFencedLeaderEpoch,
	"InvalidUpdateVersion":        election.ErrInvalidUpdateVersion,
	"InvalidRequest":              election.ErrInvalidRequest,
	"IneligibleReplica":           election.ErrIneligibleReplica,
	"ElectionNotNeeded":           election.ErrElectionNotNeeded,
	"PreferredLeaderNotAvailable": election.ErrPreferredLeaderNotAvailable,
	"EligibleLeadersNotAvailable": election.ErrEligibleLeadersNotAvailable,
}

// remoteError is an error of the controller on another node.
type remoteError struct {
	Message   string   `json:"Message"`
	Sentinels []string `json:"Sentinels,omitempty"`
	KafkaCode int16    `json:"KafkaCode,omitempty"`
}

func newRemoteError(err error) *remoteError {
	e := &remoteError{Message: err.Error()}
	for name, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			e.Sentinels = append(e.Sentinels, name)
		}
	}
	if k, ok := errors.AsType[*kerr.Error](err); ok {
		e.KafkaCode = k.Code
	}
	return e
}

func (e *remoteError) Error() string { return e.Message }

func (e *remoteError) Unwrap() (causes []error) {
	for _, name := range e.Sentinels {
		if sentinel := sentinels[name]; sentinel != nil {
			causes = append(causes, sentinel)
		}
	}
	if e.KafkaCode != 0 {
		causes = append(causes, kerr.ErrorForCode(e.KafkaCode))
	}
	return causes
}
