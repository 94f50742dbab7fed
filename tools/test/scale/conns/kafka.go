package main

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire/rawconn"
)

// answerWithin is the timeout of one request.
const answerWithin = 30 * time.Second

// dialFrom connects from a given address, or from any if it is empty.
func dialFrom(source, addr string) (net.Conn, error) {
	d := net.Dialer{Timeout: answerWithin}
	if source != "" {
		d.LocalAddr = &net.TCPAddr{IP: net.ParseIP(source)}
	}
	return d.Dial("tcp", addr)
}

// ask sends one request and reads its response.
func ask(c net.Conn, req kmsg.Request, resp kmsg.Response) error {
	if err := c.SetDeadline(time.Now().Add(answerWithin)); err != nil {
		return err
	}
	return rawconn.New(c, "conns").Do(req, resp)
}

// askVersions sends ApiVersions to check that a connection is alive.
func askVersions(c net.Conn) error {
	req, resp := kmsg.NewPtrApiVersionsRequest(), kmsg.NewPtrApiVersionsResponse()
	if err := ask(c, req, resp); err != nil {
		return err
	}
	if resp.ErrorCode != 0 || len(resp.ApiKeys) == 0 {
		return fmt.Errorf("ApiVersions: error %d, %d keys", resp.ErrorCode, len(resp.ApiKeys))
	}
	return nil
}

// oneRecord returns a batch with a single record that has the given value.
func oneRecord(value []byte) []byte {
	rec := kmsg.NewRecord()
	rec.Value = value
	body := rec.AppendTo(nil) // the length is a varint in front, one byte as it is 0
	rec.Length = int32(len(body) - 1)
	now := time.Now().UnixMilli()
	b := kmsg.NewRecordBatch()
	b.PartitionLeaderEpoch, b.Magic = -1, 2
	b.FirstTimestamp, b.MaxTimestamp = now, now
	b.ProducerID, b.ProducerEpoch, b.FirstSequence = -1, -1, -1
	b.NumRecords, b.Records = 1, rec.AppendTo(nil)
	raw := b.AppendTo(nil)
	const afterLength, crcAt, afterCRC = 12, 17, 21
	binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-afterLength))
	binary.BigEndian.PutUint32(raw[crcAt:], crc32.Checksum(raw[afterCRC:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}
