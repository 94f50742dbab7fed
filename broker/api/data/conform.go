package data

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/base/decompress"
	"millrace/net/server"
	"millrace/segment"
	"millrace/segment/batch"
)

// zstdMinProduceVersion is the first version of Produce that may carry zstd (KIP-110).
const zstdMinProduceVersion = 7

// BatchChecker validates a batch against the config of its topic, and turns it into the batch that the log stores: it
// sets the timestamp type, converts the codec and applies the Checks. It is safe for concurrent use.
type BatchChecker struct {
	// Slots limits how many batches are decompressed at a time; nil means no limit. Such work must hold a slot, which is
	// either small or large, and also limits the memory of the work.
	Slots *decompress.Slots
	// MaxDecompressedBytes, if not 0, lowers the limit on the decompressed size of a batch to what the node's memory allows.
	MaxDecompressedBytes int
	// Checks are the checks that features, such as queues, add. For each batch, a check returns Rules: optional callbacks
	// that examine the batch and its records.
	Checks []AppendCheck
	Now    func() time.Time
	// ClockUncertainty, if not nil, returns how far the true time may be behind Now, and how far ahead.
	// A record's timestamp is refused only if it is out of bounds for every time in that range.
	ClockUncertainty func() (behindMs, aheadMs int64)
}

// checkClientBatch validates the header and the CRC of a client's batch, and then calls Conform. An event loop of the server,
// which must not block, passes a nil slot. If the batch then needs a slot or has a slow rule, the error is
// segment.ErrWouldBlock.
func (c *BatchChecker) checkClientBatch(
	cfg *config.Topic, records []byte, r *server.Request, slot *decompress.Slot, rules []Rules,
) (batch.Batch, []batch.RecordError, error) {
	if slot == nil { // the caller is an event loop
		slow := slices.ContainsFunc(rules, func(r Rules) bool { return r.Slow })
		if slow || needsSlot(cfg, records, rules) {
			return nil, nil, segment.ErrWouldBlock
		}
	}
	err := batch.Validate(records, batch.Limits{MaxBytes: topicMaxMessageBytes(cfg)})
	// The error for an unknown codec is returned below, after the check of the request's version, which takes precedence.
	if err != nil && !errors.Is(err, batch.ErrUnsupportedCodec) {
		return nil, nil, err
	}
	b := batch.Batch(records)
	switch {
	case b.Codec() >= batch.Zstd && r.Header.APIVersion < zstdMinProduceVersion: // zstd, or an unknown codec
		return nil, nil, kerr.UnsupportedCompressionType
	case err != nil:
		return nil, nil, err
	case b.ProducerID() == batch.BrokerProducerID:
		return nil, nil, fmt.Errorf("%w: producer ID %d is reserved for the broker", batch.ErrInvalidRecord, batch.BrokerProducerID)
	}
	return c.Conform(slot, cfg, b, rules)
}

// topicMaxMessageBytes returns the topic's max.message.bytes, but at least 1. In Kafka a limit of 0 admits no batch, whereas
// batch.Limits would treat 0 as no limit.
func topicMaxMessageBytes(cfg *config.Topic) int { return max(int(cfg.MaxMessageBytes), 1) }

// Conform validates the records of a batch that has passed batch.Validate, applies the rules, and returns the batch with
// the timestamp type and codec of the topic. It may modify b. errs has the errors of single records. slot may still be held
// afterwards (see maxUncountedBytes), so the caller must release it when it is done with the result.
func (c *BatchChecker) Conform(
	slot *decompress.Slot, cfg *config.Topic, b batch.Batch, rules []Rules,
) (out batch.Batch, errs []batch.RecordError, err error) {
	if !needsSlot(cfg, b, rules) {
		return c.conformWithin(0 /* limit */, cfg, b, rules) // nothing is decompressed
	}
	// Convert calls the function in a small slot, with that slot's memory limit. If the batch exceeds the limit, Convert
	// calls the function again in a large slot.
	err = slot.Convert(b, func(limit int) (err error) {
		out, errs, err = c.conformWithin(min(limit, c.decompressionLimit(len(b))), cfg, b, rules)
		if grownBy := len(out) - len(b); grownBy > maxUncountedBytes {
			slot.Keep() // stops Convert from releasing the slot
		}
		return err
	})
	return out, errs, err
}

// A conversion to another codec can make a batch larger, and no memory budget counts the added bytes. A batch that has grown
// by more than maxUncountedBytes therefore keeps its decompression slot until the caller releases the slot. The number of
// slots then limits how many such batches are in memory.
const maxUncountedBytes = 1 << 20

// conformWithin does the work of Conform. The batch may decompress to at most limit bytes, and the rules may use another
// limit bytes.
func (c *BatchChecker) conformWithin(limit int, cfg *config.Topic, b batch.Batch, rules []Rules) (batch.Batch, []batch.RecordError, error) {
	nowMs := c.Now().UnixMilli()
	options := deepOptions(cfg, limit, nowMs)
	if c.ClockUncertainty != nil {
		// Widen the range of valid timestamps by the uncertainty of the clock. min keeps each sum at or below math.MaxInt64.
		behindMs, aheadMs := c.ClockUncertainty()
		options.BeforeMaxMs += min(behindMs, math.MaxInt64-options.BeforeMaxMs)
		options.AfterMaxMs += min(aheadMs, math.MaxInt64-options.AfterMaxMs)
	}
	for _, r := range rules {
		if r.LimitMemory != nil {
			r.LimitMemory(limit)
		}
		options.CheckHeaders = chainChecks(options.CheckHeaders, r.Headers)
		options.CheckContent = chainChecks(options.CheckContent, r.Record)
	}
	errs, err := batch.ValidateRecords(b, options)
	if err != nil {
		return nil, errs, err
	}
	// The records are valid. Convert the codec, set the timestamp type, and let the rules see the result.
	if to := targetCodec(cfg, b.Codec()); to != b.Codec() {
		b, err = batch.Recompress(nil, b, to, compressionLevel(cfg, to), limit)
		if err != nil {
			return nil, nil, err
		}
		if len(b) > int(cfg.MaxMessageBytes) {
			return nil, nil, fmt.Errorf("%w: %d bytes after conversion to %s, limit is %d",
				batch.ErrTooLarge, len(b), cfg.CompressionType, cfg.MaxMessageBytes)
		}
	}
	if cfg.LogAppendTime {
		b.SetLogAppendTime(nowMs)
	} else if b.IsLogAppendTime() { // only the broker may set this attribute
		b.ClearLogAppendTime()
	}
	for _, r := range rules {
		if r.Accept == nil {
			continue
		}
		if err := r.Accept(b, nowMs); err != nil {
			return b, nil, err
		}
	}
	return b, nil, nil
}

// chainChecks returns a check of a record that runs first and then second. Either may be nil.
func chainChecks(first, second func(batch.Record) error) func(batch.Record) error {
	switch {
	case first == nil:
		return second
	case second == nil:
		return first
	}
	return func(r batch.Record) error {
		if err := first(r); err != nil {
			return err
		}
		return second(r)
	}
}

// maxCompressionRatio protects against decompression bombs. Any batch may decompress to batch.UsualDecompressedBytes, but
// beyond that only to this multiple of its size. Kafka has no limit, because it holds only one record in memory at a time.
const maxCompressionRatio = 100

// decompressionLimit returns the limit on the decompressed size of a batch of size bytes.
func (c *BatchChecker) decompressionLimit(size int) int {
	return min(max(batch.UsualDecompressedBytes, maxCompressionRatio*size), cmp.Or(c.MaxDecompressedBytes, batch.MaxDecompressedBytes))
}

// deepOptions returns the options with which batch.ValidateRecords applies the topic's config to each record.
func deepOptions(cfg *config.Topic, limit int, nowMs int64) batch.DeepOptions {
	return batch.DeepOptions{
		NowMs:                nowMs,
		BeforeMaxMs:          cfg.TimestampBeforeMaxMs,
		AfterMaxMs:           cfg.TimestampAfterMaxMs,
		LogAppendTime:        cfg.LogAppendTime,
		Compacted:            cfg.Compact,
		MaxRecordBytes:       int(cfg.MaxDecompressedBytes), // the topic's config limits each record
		MaxDecompressedBytes: limit,                         // for the whole batch
	}
}

// needsSlot reports whether the check must hold a slot: it uses a codec, or a rule asks for a memory limit.
func needsSlot(cfg *config.Topic, records []byte, rules []Rules) bool {
	return needsCodec(cfg, records) || slices.ContainsFunc(rules, func(r Rules) bool { return r.LimitMemory != nil })
}

// needsCodec reports whether Conform has to decompress or compress records. The records need not have been validated.
func needsCodec(cfg *config.Topic, records []byte) bool {
	if len(records) < batch.HeaderSize {
		return false
	}
	return batch.Batch(records).Codec() != batch.None || targetCodec(cfg, batch.None) != batch.None
}

// targetCodec returns the codec in which the topic stores a batch that was produced in codec c.
func targetCodec(cfg *config.Topic, c batch.Codec) batch.Codec {
	switch cfg.CompressionType {
	case "uncompressed":
		return batch.None
	case "gzip":
		return batch.Gzip
	case "snappy":
		return batch.Snappy
	case "lz4":
		return batch.LZ4
	case "zstd":
		return batch.Zstd
	}
	return c // compression.type=producer
}

// compressionLevel returns the topic's compression level for a codec, or 0 if the codec has no levels.
func compressionLevel(cfg *config.Topic, c batch.Codec) int {
	switch c {
	case batch.Gzip:
		return cfg.GzipLevel
	case batch.LZ4:
		return cfg.LZ4Level
	case batch.Zstd:
		return cfg.ZstdLevel
	}
	return 0
}
