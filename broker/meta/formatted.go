package meta

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/segment/batch"
)

// firstCheckpoint is the snapshot with which Kafka's metadata log begins.
const firstCheckpoint = ClusterMetadata + "-0/00000000000000000000-0000000000.checkpoint"

// formatFiles are where older and newer versions of `kafka-storage format` put the first records of a cluster.
var formatFiles = []string{"bootstrap.checkpoint", firstCheckpoint}

// FormattedUsers returns the credentials that `kafka-storage format --add-scram` has written to a log dir, if any.
func FormattedUsers(dir string) (users []*UserScramCredentialRecord, err error) {
	collect := func(value []byte) error {
		c, err := DecodeRecord(value)
		if user, ok := c.(*UserScramCredentialRecord); ok && err == nil {
			users = append(users, user)
		}
		return err
	}
	for _, name := range formatFiles {
		path := filepath.Join(dir, name)
		data, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for at := 0; at < len(data); at += batch.Batch(data[at:]).Size() {
			if err := EachRecord(data[at:], collect); err != nil {
				return nil, fmt.Errorf("read %s at %d: %w", path, at, err)
			}
		}
	}
	return users, nil
}

// FormattedVoters returns the voters that `kafka-storage format` has written to a log dir for --standalone or
// --initial-controllers, if any. Each has the address of its listener with the given name, or else of its first one.
func FormattedVoters(dir, listener string) ([]config.Voter, error) {
	path := filepath.Join(dir, firstCheckpoint)
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, nil // there is none, or OpenDir will report the failed disk
	}
	var r replayer
	for at := 0; at < len(data) && r.kraftVoters == nil; at += batch.Batch(data[at:]).Size() {
		b, err := firstBatch(data[at:])
		if err == nil && b.IsControl() {
			err = batch.ForEach(b, maxBatchBytes, r.control)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s at %d: %w", path, at, err)
		}
	}
	if r.kraftVoters == nil {
		return nil, nil
	}
	voters, ok := decodeVoters(r.kraftVoters, listener)
	if !ok {
		return nil, fmt.Errorf("read %s: the list of voters is malformed, or of an unknown version", path)
	}
	return voters, nil
}

// decodeVoters reads version 0 of Kafka's VotersRecord.
func decodeVoters(value []byte, listener string) (voters []config.Voter, ok bool) {
	r := kbin.Reader{Src: value}
	if r.Int16() != 0 {
		return nil, false
	}
	for range r.CompactArrayLen() {
		v := config.Voter{ID: r.Int32()}
		r.Uuid() // of the directory
		for range r.CompactArrayLen() {
			name, host, port := r.CompactString(), r.CompactString(), r.Uint16()
			kmsg.SkipTags(&r)
			if v.Address == "" || name == listener {
				v.Address = net.JoinHostPort(host, strconv.Itoa(int(port)))
			}
		}
		r.Int32()         // the lowest and the highest kraft.version
		kmsg.SkipTags(&r) // of those
		kmsg.SkipTags(&r)
		if v.ID < 0 || v.Address == "" {
			return nil, false
		}
		voters = append(voters, v)
	}
	return voters, r.Ok()
}
