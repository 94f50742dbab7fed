package sessionless

import (
	"encoding/binary"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
)

// Epoch is the ShareSessionEpoch of a request without a session. A tagged field cannot mark such a request, because the
// dispatcher drops those of large requests.
const Epoch = -1000

const (
	// MaxRecords bounds the records that a fetch acquires, and the offsets that a request acknowledges.
	MaxRecords = 100
	// MaxRecordBytes bounds a record that the broker decompresses for a fetch.
	MaxRecordBytes = 16 << 20
	// MaxWait bounds the wait of a fetch.
	MaxWait = 30 * time.Second
	// MinLock is the shortest time to which a lock can be extended.
	MinLock = time.Second
	// MaxReasonBytes bounds the reason for a release or a rejection.
	MaxReasonBytes = 1024
)

// Undo is the type of acknowledgement for a record that no worker has seen. The record becomes available at once, and
// the delivery does not count.
const Undo int8 = 5

// The tagged fields, far above those that Kafka assigns.
const (
	lockTag    = 10_000 // of the request: milliseconds as an int64
	reasonTag  = 10_001 // of the request: UTF-8
	notHeldTag = 10_000 // of a partition of the response: offsets, each an int64
)

// SetLock makes the renewals of req last for d instead of the group's lock duration.
func SetLock(req *kmsg.ShareAcknowledgeRequest, d time.Duration) {
	req.UnknownTags.Set(lockTag, binary.BigEndian.AppendUint64(nil, uint64(d.Milliseconds())))
}

// LockMs returns the duration that SetLock has set, or false. A malformed one is returned as 0.
func LockMs(req *kmsg.ShareAcknowledgeRequest) (ms int64, set bool) {
	field := wire.TaggedField(&req.UnknownTags, lockTag)
	if len(field) != 8 {
		return 0, field != nil
	}
	return int64(binary.BigEndian.Uint64(field)), true
}

// SetReason gives the reason for the releases and rejections of req. A broker that does not know the field ignores it.
func SetReason(req *kmsg.ShareAcknowledgeRequest, reason string) {
	req.UnknownTags.Set(reasonTag, []byte(ShortenReason(reason)))
}

// Reason returns the text that SetReason has set, or "".
func Reason(req *kmsg.ShareAcknowledgeRequest) string {
	return ShortenReason(string(wire.TaggedField(&req.UnknownTags, reasonTag)))
}

// ShortenReason returns a copy of the beginning of text, as valid UTF-8 of at most MaxReasonBytes.
func ShortenReason(text string) string {
	text = strings.ToValidUTF8(text, "?")
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), MaxReasonBytes)], "")) // the cut may divide a character
}

// SetNotHeld lists the offsets that were not acknowledged, because the token does not hold their locks.
func SetNotHeld(p *kmsg.ShareAcknowledgeResponseTopicPartition, offsets []int64) {
	var field []byte
	for _, offset := range offsets {
		field = binary.BigEndian.AppendUint64(field, uint64(offset))
	}
	if field != nil {
		p.UnknownTags.Set(notHeldTag, field)
	}
}

// NotHeld returns the offsets that SetNotHeld has listed.
func NotHeld(p *kmsg.ShareAcknowledgeResponseTopicPartition) (offsets []int64) {
	for field := wire.TaggedField(&p.UnknownTags, notHeldTag); len(field) >= 8; field = field[8:] {
		offsets = append(offsets, int64(binary.BigEndian.Uint64(field)))
	}
	return offsets
}
