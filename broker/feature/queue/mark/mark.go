// Package mark reads and writes the records that a partition's leader appends for delayed delivery.
//
// A delayed message is identified by the offset at which it was produced, its original offset. At any time it waits in
// one record of the log, its source. That is the original record at first. Each mark ends the wait in one source:
//
//	Released   a visible copy. If the message recurs, the copy is also the source of the next occurrence.
//	Carried    a hidden copy, which is the new source. It lets retention delete the old one.
//	Cancelled  a hidden record without content.
//
// The mark of a [Purge] ends all waits before it.
//
// A record is a mark only in a batch with batch.BrokerProducerID. Hidden marks are in batches for which HasHidden is true. The
// fields of a mark are record headers with decimal text.
package mark

import (
	"strconv"

	"millrace/broker/feature/queue/header"
	"millrace/segment/batch"
)

// The headers of a mark.
const (
	KindHeader     = header.Prefix + "mark" // absent in a released copy
	OriginalHeader = header.Prefix + "original.offset"
	DueHeader      = header.Prefix + "due.at"
	SourceHeader   = header.Prefix + "source.offset" // absent if it is the original offset
	CronHeader     = header.Prefix + "recurring"
	NextHeader     = header.Prefix + "next.at"
)

// Kind says what has happened to a message.
type Kind uint8

const (
	None Kind = iota // the record is no mark
	Released
	Carried
	Cancelled
)

func (k Kind) String() string { return [...]string{"none", "released", "carried", "cancelled"}[k] }

// Message describes a delayed message, or one occurrence of a recurring message.
type Message struct {
	Original int64
	DueMs    int64
	Cron     []byte // nil unless the message recurs; a view of the record
}

// Next returns the occurrence that follows a release at nowMs, or 0 if there is none. Those that were missed are left out.
// It also returns 0 if this node cannot parse the schedule, so such a message must not be released.
func (m Message) Next(nowMs int64) int64 {
	if len(m.Cron) == 0 {
		return 0
	}
	schedule, err := header.ParseCron(m.Cron)
	if err != nil {
		return 0
	}
	if ms, ok := schedule.Following(m.DueMs, nowMs); ok && ms > nowMs {
		return ms
	}
	return 0
}

// Mark is the content of a mark.
type Mark struct {
	Kind Kind
	Message
	Source int64
	NextMs int64 // the next occurrence of a released message, or 0
}

// Read returns the mark in record r of batch b. It does not allocate.
func Read(b batch.Batch, r *batch.Record) Mark {
	if b.ProducerID() != batch.BrokerProducerID {
		return Mark{}
	}
	m := Mark{Kind: Released, Message: Message{Original: -1}, Source: -1}
	for key, value := range r.AllHeaders() {
		switch string(key) {
		case KindHeader:
			m.Kind = Carried
			if string(value) == Cancelled.String() {
				m.Kind = Cancelled
			}
		case OriginalHeader:
			m.Original, _ = strconv.ParseInt(string(value), 10, 64)
		case DueHeader:
			m.DueMs, _ = strconv.ParseInt(string(value), 10, 64)
		case SourceHeader:
			m.Source, _ = strconv.ParseInt(string(value), 10, 64)
		case CronHeader:
			m.Cron = value
		case NextHeader:
			m.NextMs, _ = strconv.ParseInt(string(value), 10, 64)
		}
	}
	if m.Original < 0 {
		return Mark{}
	}
	if m.Source < 0 {
		m.Source = m.Original
	}
	return m
}

// HasNoContent reports whether record r of batch b only ends waits, and holds no message.
func HasNoContent(b batch.Batch, r *batch.Record) bool {
	return IsPurge(b) || Read(b, r).Kind == Cancelled
}

// Waiting returns the message whose wait begins with the mark, if there is one.
func (m Mark) Waiting() (Message, bool) {
	if m.Kind == Released && m.NextMs > 0 {
		return Message{m.Original, m.NextMs, m.Cron}, true
	}
	return m.Message, m.Kind == Carried
}

// Waiting returns the message whose source is record r of batch b, if there is one. A later mark may have ended its wait.
func Waiting(b batch.Batch, r *batch.Record) (Message, bool) {
	if b.ProducerID() == batch.BrokerProducerID {
		return Read(b, r).Waiting()
	}
	if !b.HasHidden() {
		return Message{}, false
	}
	v := header.Read(r)
	m := Message{b.BaseOffset() + int64(r.OffsetDelta), v.DueMs(b), v.Cron}
	if v.Present&header.Delaying == header.HasDelayMs {
		m.DueMs++ // the time of acceptance was rounded down
	}
	return m, v.Delayed()
}

// AppendContent appends to dst the headers that a copy of r keeps, and returns their number. Those that delay a record
// are left out, and so are those of a mark, which a producer could otherwise forge.
func AppendContent(dst []byte, r *batch.Record) (headers []byte, count int32) {
	for key, value := range r.AllHeaders() {
		switch string(key) {
		case header.DelayMs, header.DeliverAt, header.Cron, KindHeader, OriginalHeader, DueHeader, SourceHeader, CronHeader, NextHeader:
		default:
			dst = batch.AppendHeader(dst, key, value)
			count++
		}
	}
	return dst, count
}

// MaxBytes bounds what the headers of a mark add to a record, apart from the cron expression.
const MaxBytes = 256

// Record returns the record that holds m and a content, whose headers are from AppendContent. The record's headers are
// written to buf, which may be reused through the record's RawHeaders.
func (m Mark) Record(buf []byte, content batch.Record) batch.Record {
	r := content
	r.RawHeaders = append(buf[:0], content.RawHeaders...)
	add := func(key string, value []byte) {
		r.RawHeaders = batch.AppendHeader(r.RawHeaders, key, value)
		r.HeaderCount++
	}
	var digits [20]byte
	if m.Kind != Released {
		add(KindHeader, []byte(m.Kind.String()))
	}
	add(OriginalHeader, strconv.AppendInt(digits[:0], m.Original, 10))
	add(DueHeader, strconv.AppendInt(digits[:0], m.DueMs, 10))
	if m.Source != m.Original {
		add(SourceHeader, strconv.AppendInt(digits[:0], m.Source, 10))
	}
	if len(m.Cron) > 0 {
		add(CronHeader, m.Cron)
	}
	if m.NextMs > 0 {
		add(NextHeader, strconv.AppendInt(digits[:0], m.NextMs, 10))
	}
	return r
}
