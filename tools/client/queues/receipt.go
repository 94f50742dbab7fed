package queues

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
)

// The errors for a receipt that has finished nothing.
var (
	ErrInvalidReceipt = errors.New("the receipt is incomplete, or is not a receipt")
	ErrForeignReceipt = errors.New("the receipt is of another queue, or of a deleted queue of this name")
	ErrLockEnded      = errors.New("the receipt holds no lock: the job may already be finished, its lock has expired or " +
		"ended with a failover, or another user has received it; a job that is not finished is delivered again")
)

// token is random, and new for each fetch. Together with the principal, it owns the locks of that fetch.
type token [15]byte

func newToken() (t token) {
	_, _ = rand.Read(t[:]) // it never fails
	return t
}

func (t token) memberID() *string { return new(base64.RawURLEncoding.EncodeToString(t[:])) }

// receipt names one delivery of one job. Its text is URL-safe base64 of a version byte, the fields, and a checksum. The
// checksum only detects damage; a forged receipt is useless, because its token holds no lock.
type receipt struct {
	topicID   [16]byte
	token     token
	partition int32
	offset    int64
}

const (
	receiptVersion = 1
	receiptBytes   = 48
)

func (r receipt) String() string {
	b := append(make([]byte, 0, receiptBytes), receiptVersion)
	b = append(append(b, r.topicID[:]...), r.token[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(r.partition))
	b = binary.BigEndian.AppendUint64(b, uint64(r.offset))
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}

func parseReceipt(text string) (receipt, error) {
	if len(text) != base64.RawURLEncoding.EncodedLen(receiptBytes) {
		return receipt{}, ErrInvalidReceipt
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != receiptBytes || b[0] != receiptVersion || crc32.ChecksumIEEE(b[:44]) != binary.BigEndian.Uint32(b[44:]) {
		return receipt{}, ErrInvalidReceipt
	}
	r := receipt{[16]byte(b[1:]), token(b[17:]), int32(binary.BigEndian.Uint32(b[32:])), int64(binary.BigEndian.Uint64(b[36:]))}
	if r.partition < 0 || r.offset < 0 {
		return receipt{}, ErrInvalidReceipt
	}
	return r, nil
}
