package batch

import (
	"errors"
	"fmt"
)

// Reasons to reject a batch. They are returned wrapped with details, and the broker maps them to the protocol errors
// named here.
var (
	// ErrCorrupt means that the CRC or a length field is wrong (CORRUPT_MESSAGE).
	ErrCorrupt = errors.New("corrupt batch")
	// ErrInvalidRecord means that the bytes arrived intact but are not a batch that a producer may send
	// (INVALID_RECORD).
	ErrInvalidRecord = errors.New("invalid record")
	// ErrNotOneBatch means that a record set holds no batch, or several. It matches ErrInvalidRecord.
	ErrNotOneBatch = fmt.Errorf("%w: not exactly one batch", ErrInvalidRecord)
	// ErrUnsupportedMagic means a message format older than v2. It matches ErrInvalidRecord, which Kafka 4.4 returns.
	ErrUnsupportedMagic = fmt.Errorf("%w: unsupported magic", ErrInvalidRecord)
	// ErrUnsupportedCodec means that the attributes name an unknown codec (UNSUPPORTED_COMPRESSION_TYPE).
	ErrUnsupportedCodec = errors.New("unsupported compression type")
	// ErrTooLarge means that the batch exceeds a size limit (MESSAGE_TOO_LARGE).
	ErrTooLarge = errors.New("batch too large")
	// ErrInvalidTimestamp means that a timestamp or the timestamp type is not allowed (INVALID_TIMESTAMP).
	ErrInvalidTimestamp = errors.New("invalid timestamp")
	// ErrBomb means that a batch decompresses to more than the limit, as a decompression bomb does. It matches
	// ErrTooLarge.
	ErrBomb = fmt.Errorf("%w: decompressed size exceeds the limit", ErrTooLarge)
	// ErrShort means that the input ends inside the batch.
	ErrShort = errors.New("truncated batch")
)
