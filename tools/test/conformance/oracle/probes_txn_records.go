package oracle

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The records of __transaction_state, and the feature level that selects their format.

const (
	txnStateTopic      = "__transaction_state"
	txnStatePartitions = 50
)

func txnRecordProbes() []Probe {
	levels := txnProbe("feature-levels", txnV1, featureLevels)
	levels.Alone = true
	return slices.Concat(
		inBothProtocols("records", func(r *Run, p *txnProducer) {
			p.write()
			p.end(true)
			p.write()
			p.end(false)
			p.write()
			p.restart()
			p.adopt(p.initialize("bump", 5))
			r.askAny("abort nothing", p.endTxn, p.endRequest(false))
			p.awaitMarkers()
			p.noteRecords("records", 0)
		}),
		inBothProtocols("epoch-exhausted", exhaustEpoch),
		[]Probe{levels, txnProbe("state-topic", txnV1, func(r *Run, p *txnProducer) {
			resp := send[*kmsg.MetadataResponse](r, r.Conn(), "metadata", 12, metadataOf(txnStateTopic))
			r.Note("internal", resp.Topics[0].IsInternal)
			r.Note("partitions", len(resp.Topics[0].Partitions))
			r.askAny("produce", 9, produceTo(txnStateTopic, 0, plain(1)))
			req := kmsg.NewPtrDescribeConfigsRequest()
			for _, name := range []string{"cleanup.policy", "compression.type", "segment.bytes", "unclean.leader.election.enable"} {
				req.Resources = []kmsg.DescribeConfigsRequestResource{
					{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: txnStateTopic, ConfigNames: []string{name}},
				}
				r.askAny(name, 4, req)
			}
		})},
	)
}

// featureLevels runs transactions at each level of transaction.version and leaves the highest one in place.
func featureLevels(r *Run, first *txnProducer) {
	const feature, upgrade, safeDowngrade = "transaction.version", 1, 2
	update := func(label string, level int16, kind int8) {
		req := kmsg.NewPtrUpdateFeaturesRequest()
		req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: feature, MaxVersionLevel: level, UpgradeType: kind}}
		r.askAny(label, 2, req)
	}
	finalized := func() int16 {
		for _, f := range send[*kmsg.ApiVersionsResponse](r, r.Conn(), "level", 4, apiVersions("probe", "1")).FinalizedFeatures {
			if f.Name == feature {
				return f.MaxVersionLevel
			}
		}
		return 0
	}
	update("too high", 3, upgrade)
	update("upgrade to lower level", 1, upgrade)
	defer update("restore", 2, upgrade)
	for _, step := range []struct {
		level     int16
		kind      int8
		protocols []txnProtocol
	}{{1, safeDowngrade, txnProtocols}, {0, safeDowngrade, []txnProtocol{txnV1}}, {2, upgrade, txnProtocols}} {
		label := fmt.Sprint("level ", step.level)
		update(label, step.level, step.kind)
		r.until(label, func() bool { return finalized() == step.level })
		for _, first.txnProtocol = range step.protocols {
			p := first.another(label + " " + first.name)
			p.write()
			p.end(true)
			p.write()
			p.restart()
			p.noteRecords(label+" "+p.name, 0)
		}
	}
}

// exhaustEpoch runs transactions across the last epoch of a producer ID.
func exhaustEpoch(r *Run, p *txnProducer) {
	for p.epoch < math.MaxInt16-1 {
		p.restart()
	}
	from := send[*kmsg.ListOffsetsResponse](r, r.Conn(), "end", 7, offsetsAt(txnStateTopic, p.statePartition(), -1))
	p.write()
	last := *p
	p.end(true)
	r.askAny("repeated commit", p.endTxn, last.endRequest(true))
	r.askAny("reversed", p.endTxn, last.endRequest(false))
	r.askAny("late produce", p.produce, last.produceRequest(0))
	r.askAny("described", 0, describeTxns(p.txnID))
	r.see("init", last.initialize("init", 5))
	r.see("repeated init", last.initialize("init", 5))
	p.restart()
	p.write()
	r.askAny("commit with the old id", p.endTxn, last.endRequest(true))
	p.end(true)
	p.noteLog("then")
	p.noteRecords("records", from.Topics[0].Partitions[0].Offset)
}

// statePartition is Java's hash code of the transactional ID, which is ASCII, modulo the number of partitions.
func (p *txnProducer) statePartition() int32 {
	var hash int32
	for _, c := range p.txnID {
		hash = 31*hash + c
	}
	return max(hash, -hash) % txnStatePartitions
}

// noteRecords records the records of p's transactional ID in __transaction_state from offset on.
func (p *txnProducer) noteRecords(label string, offset int64) {
	key := (&kmsg.TxnMetadataKey{TransactionalID: p.txnID}).AppendTo(nil)
	for n := 0; ; {
		req := fetchFrom(txnStateTopic, offset)
		req.Topics[0].Partitions[0].Partition = p.statePartition()
		resp := send[*kmsg.FetchResponse](p.r, p.r.Conn(), label, 12, req)
		p.r.must(label, resp.Topics[0].Partitions[0].ErrorCode)
		opts := kgo.ProcessFetchPartitionOpts{Offset: offset}
		fetched, next := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		if next == offset {
			return
		}
		offset = next
		for _, rec := range fetched.Records {
			if bytes.Equal(rec.Key, key) {
				p.r.noteTxnValue(fmt.Sprintf("%s[%d]", label, n), rec.Value)
				n++
			}
		}
	}
}

// noteTxnValue records the bytes of a value, with each time replaced by 1 and each producer ID by its number.
func (r *Run) noteTxnValue(label string, value []byte) {
	var v kmsg.TxnMetadataValue
	if err := v.ReadFrom(value); err != nil {
		r.fail(label, err)
	}
	// Each field is searched for after the one before it, because a small ID is also found in a list of partitions.
	value = bytes.Clone(value)
	rest := value
	replace := func(old, with int64) {
		if i := bytes.Index(rest, binary.BigEndian.AppendUint64(nil, uint64(old))); old >= 0 && i >= 0 {
			binary.BigEndian.PutUint64(rest[i:], uint64(with))
			rest = rest[i+8:]
		}
	}
	number := func(id int64) int64 { return int64(slices.Index(r.producers, id) + 1) }
	rest = rest[2:] // the version
	replace(v.ProducerID, number(v.ProducerID))
	replace(v.LastUpdateTimestamp, 1)
	replace(v.StartTimestamp, 1)
	replace(v.PreviousProducerID, number(v.PreviousProducerID))
	replace(v.NextProducerID, number(v.NextProducerID))
	var text []byte
	for i, part := range bytes.Split(value, []byte(r.prefix)) {
		if i > 0 {
			text = append(text, '~')
		}
		text = fmt.Appendf(text, "%x", part)
	}
	r.Note(label, v.State.String()+" epoch "+strconv.Itoa(int(v.ProducerEpoch))+" "+string(text))
}
