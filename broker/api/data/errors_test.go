package data

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"millrace/broker/node/replica"
	"millrace/replication"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/producer"

	"github.com/twmb/franz-go/pkg/kerr"
)

// clientErrors has the code that a client must get for each error that can reach it.
var clientErrors = map[string]struct {
	err  error
	code *kerr.Error
}{
	"segment.ErrOffsetOutOfRange":                 {segment.ErrOffsetOutOfRange, kerr.OffsetOutOfRange},
	"segment.ErrWouldBlock":                       {segment.ErrWouldBlock, kerr.RequestTimedOut},
	"segment.ErrBusy":                             {segment.ErrBusy, kerr.RequestTimedOut},
	"segment.ErrDirOffline":                       {segment.ErrDirOffline, kerr.KafkaStorageError},
	"segment.ErrNoSpace":                          {segment.ErrNoSpace, kerr.KafkaStorageError},
	"replica.ErrQueueFull":                        {replica.ErrQueueFull, kerr.NotEnoughReplicas},
	"segment.ErrClosed":                           {segment.ErrClosed, kerr.NotLeaderForPartition},
	"segment.ErrCorrupt":                          {segment.ErrCorrupt, kerr.CorruptMessage},
	"segment.ErrBatchTooLarge":                    {segment.ErrBatchTooLarge, kerr.RecordListTooLarge},
	"segment.ErrInvalidBatch":                     {segment.ErrInvalidBatch, kerr.CorruptMessage},
	"segment.ErrOutOfOrderSequence":               {segment.ErrOutOfOrderSequence, kerr.OutOfOrderSequenceNumber},
	"segment.ErrTooManyProducers":                 {segment.ErrTooManyProducers, kerr.PolicyViolation},
	"segment.ErrInvalidProducerEpoch":             {segment.ErrInvalidProducerEpoch, kerr.InvalidProducerEpoch},
	"segment.ErrInvalidTxnState":                  {segment.ErrInvalidTxnState, kerr.InvalidTxnState},
	"segment.ErrUnverified":                       {segment.ErrUnverified, kerr.InvalidTxnState},
	"segment.ErrCoordinatorFenced":                {segment.ErrCoordinatorFenced, kerr.TransactionCoordinatorFenced},
	"producer.ErrOutOfOrderSequence":              {producer.ErrOutOfOrderSequence, kerr.OutOfOrderSequenceNumber},
	"producer.ErrTooManyProducers":                {producer.ErrTooManyProducers, kerr.PolicyViolation},
	"producer.ErrInvalidProducerEpoch":            {producer.ErrInvalidProducerEpoch, kerr.InvalidProducerEpoch},
	"producer.ErrInvalidTxnState":                 {producer.ErrInvalidTxnState, kerr.InvalidTxnState},
	"producer.ErrUnverified":                      {producer.ErrUnverified, kerr.InvalidTxnState},
	"producer.ErrCoordinatorFenced":               {producer.ErrCoordinatorFenced, kerr.TransactionCoordinatorFenced},
	"batch.ErrCorrupt":                            {batch.ErrCorrupt, kerr.CorruptMessage},
	"batch.ErrShort":                              {batch.ErrShort, kerr.CorruptMessage},
	"batch.ErrInvalidRecord":                      {batch.ErrInvalidRecord, kerr.InvalidRecord},
	"batch.ErrNotOneBatch":                        {batch.ErrNotOneBatch, kerr.InvalidRecord},
	"batch.ErrUnsupportedMagic":                   {batch.ErrUnsupportedMagic, kerr.InvalidRecord},
	"batch.ErrUnsupportedCodec":                   {batch.ErrUnsupportedCodec, kerr.UnsupportedCompressionType},
	"batch.ErrTooLarge":                           {batch.ErrTooLarge, kerr.MessageTooLarge},
	"batch.ErrBomb":                               {batch.ErrBomb, kerr.MessageTooLarge},
	"batch.ErrInvalidTimestamp":                   {batch.ErrInvalidTimestamp, kerr.InvalidTimestamp},
	"isr.ErrNotLeader":                            {isr.ErrNotLeader, kerr.NotLeaderForPartition},
	"isr.ErrFencedLeaderEpoch":                    {isr.ErrFencedLeaderEpoch, kerr.FencedLeaderEpoch},
	"isr.ErrUnknownLeaderEpoch":                   {isr.ErrUnknownLeaderEpoch, kerr.UnknownLeaderEpoch},
	"isr.ErrOffsetNotAvailable":                   {isr.ErrOffsetNotAvailable, kerr.OffsetNotAvailable},
	"isr.ErrNotEnoughReplicas":                    {isr.ErrNotEnoughReplicas, kerr.NotEnoughReplicas},
	"isr.ErrNotEnoughReplicasAfterAppend":         {isr.ErrNotEnoughReplicasAfterAppend, kerr.NotEnoughReplicasAfterAppend},
	"replication.ErrTierBusy":                     {replication.ErrTierBusy, kerr.RequestTimedOut},
	"replication.ErrTierFailed":                   {replication.ErrTierFailed, kerr.KafkaStorageError},
	"replication.ErrTierUnreadable":               {replication.ErrTierUnreadable, kerr.KafkaStorageError},
	"replication.ErrNotLeader":                    {replication.ErrNotLeader, kerr.NotLeaderForPartition},
	"replication.ErrFencedLeaderEpoch":            {replication.ErrFencedLeaderEpoch, kerr.FencedLeaderEpoch},
	"replication.ErrUnknownLeaderEpoch":           {replication.ErrUnknownLeaderEpoch, kerr.UnknownLeaderEpoch},
	"replication.ErrOffsetNotAvailable":           {replication.ErrOffsetNotAvailable, kerr.OffsetNotAvailable},
	"replication.ErrNotEnoughReplicas":            {replication.ErrNotEnoughReplicas, kerr.NotEnoughReplicas},
	"replication.ErrNotEnoughReplicasAfterAppend": {replication.ErrNotEnoughReplicasAfterAppend, kerr.NotEnoughReplicasAfterAppend},
	"replication.ErrAckTimeout":                   {replication.ErrAckTimeout, kerr.RequestTimedOut},
	"replication.ErrRepairing":                    {replication.ErrRepairing, kerr.KafkaStorageError},
	"replica.ErrUnknownPartition":                 {replica.ErrUnknownPartition, kerr.UnknownTopicOrPartition},
	"replica.ErrReadOnly":                         {replica.ErrReadOnly, kerr.PolicyViolation},
	"replica.ErrOpening":                          {replica.ErrOpening, kerr.NotLeaderForPartition},
	"replica.ErrOffline":                          {replica.ErrOffline, kerr.KafkaStorageError},
	"replica.ErrLogDirNotFound":                   {replica.ErrLogDirNotFound, kerr.LogDirNotFound},
	"replica.ErrLogDirCordoned":                   {replica.ErrLogDirCordoned, kerr.InvalidReplicaAssignment},
}

// internalErrors says why each of the other errors cannot reach a client.
var internalErrors = map[string]string{
	"segment.ErrForeignDir":       "only OpenDir returns it",
	"segment.ErrSegmentGone":      "only compaction sees it",
	"segment.ErrPatchMismatch":    "only a repair sees it",
	"segment.ErrOldMessageFormat": "it ends the start",
	"segment.ErrTooManySegments":  "only a mirror sees it",
	"segment.ErrNewerEpoch":       "only the start of a leadership returns it, and that takes the replica offline",
	"replication.ErrLogTruncated": "only replica moves see it",
	"producer.ErrCorrupt":         "recovery rebuilds the state from the log",
	"isr.ErrCorruptFrame":         "only the append of a follower returns it",
}

// An error without a row in errorCodes becomes KAFKA_STORAGE_ERROR, which clients retry however permanent the cause is.
func TestEveryErrorThatCanReachAClientHasItsOwnRow(t *testing.T) {
	for name, c := range clientErrors {
		if got := knownErrorCode(fmt.Errorf("wrapped: %w", c.err)); got != c.code {
			t.Errorf("%s: got %v, want %s", name, got, c.code.Message)
		}
	}
	for _, dir := range []string{"segment", "segment/producer", "segment/batch", "replication", "replication/isr", "broker/node/replica"} {
		names := exportedErrors(t, filepath.Join("../../..", dir))
		if len(names) == 0 {
			t.Errorf("found no errors in %s", dir)
		}
		for _, name := range names {
			if _, ok := clientErrors[name]; !ok && internalErrors[name] == "" {
				t.Errorf("%s is in neither clientErrors nor internalErrors", name)
			}
		}
	}
}

// exportedErrors lists the package-level variables named Err* of the package in dir.
func exportedErrors(t *testing.T, dir string) (names []string) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			vars, ok := decl.(*ast.GenDecl)
			if !ok || vars.Tok != token.VAR {
				continue
			}
			for _, spec := range vars.Specs {
				for _, name := range spec.(*ast.ValueSpec).Names {
					if strings.HasPrefix(name.Name, "Err") {
						names = append(names, file.Name.Name+"."+name.Name)
					}
				}
			}
		}
	}
	return names
}
