package mirror

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
)

var codecs = []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}

const (
	// Each producer of a load writes recordsPerRound records to each partition, and then pauses.
	recordsPerRound = 20
	roundPause      = 100 * time.Millisecond
)

// load is producers that write to the source through its failures.
type load struct {
	source   *kafka
	stopping context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup
	findings rig.Findings
}

func newLoad(ctx context.Context, source *kafka) *load {
	l := &load{source: source}
	l.stopping, l.cancel = context.WithCancel(ctx)
	return l
}

// stop waits until each producer has finished its round.
func (l *load) stop() error {
	l.cancel()
	l.running.Wait()
	return l.findings.Err()
}

func roundOf(topic string, partitions int32, round int) (records []*kgo.Record) {
	for p := range partitions {
		records = append(records, numbered(topic, p, fmt.Sprint("round", round, "-"), recordsPerRound)...)
	}
	return records
}

// addProducer starts an idempotent producer.
func (l *load) addProducer(ctx context.Context, topic string, partitions int32, codec kgo.CompressionCodec) {
	l.running.Go(func() {
		client, err := l.source.newClient(kgo.ProducerBatchCompression(codec))
		if err != nil {
			l.findings.Fail(err)
			return
		}
		defer client.Close()
		for round := 0; err == nil && rig.Sleep(l.stopping, roundPause) == nil; round++ {
			err = produce(ctx, client, roundOf(topic, partitions, round)...)
		}
		l.findings.Fail(err)
	})
}

// addTransactions starts a producer that aborts every third transaction. After an error a successor fences it, so that it leaves
// no transaction open.
func (l *load) addTransactions(ctx context.Context, id, topic string, partitions int32) {
	l.running.Go(func() {
		var client *kgo.Client
		for round := 0; rig.Sleep(l.stopping, roundPause) == nil; round++ {
			limited, cancel := context.WithTimeout(ctx, patience)
			err := rig.Retry(limited, time.Second, func() (err error) {
				if client == nil {
					if client, err = l.source.newTransactionalClient(id); err != nil {
						return err
					}
				}
				if err = transact(limited, client, round%3 != 2, roundOf(topic, partitions, round)); err != nil {
					client.Close()
					client = nil
				}
				return err
			})
			cancel()
			if err != nil {
				l.findings.Fail(err)
				return
			}
		}
		if client != nil {
			client.Close()
		}
	})
}

func (c *cluster) newTransactionalClient(id string) (*kgo.Client, error) {
	return c.newClient(kgo.TransactionalID(id), kgo.TransactionTimeout(15*time.Minute), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
}

func transact(ctx context.Context, client *kgo.Client, commit bool, records []*kgo.Record) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	if err := produce(ctx, client, records...); err != nil {
		return err
	}
	return client.EndTransaction(ctx, kgo.TransactionEndTry(commit))
}
