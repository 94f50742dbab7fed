package oracle

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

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
	from := p.stateEndOffset()
	p.write()
	last := *p
	p.end(true)
	r.askAny("repeated commit", p.endTxn, last.endRequest(true))
	r.askAny("reversed", p.endTxn, last.endRequest(false))
	r.askAny("late produce", p.produce, last.produceRequest(0))
	r.askAny("described", 0, describeTxns(p.txnID))
	r.see("init", last.initialize("init", 5))
	p.noteRecords("rotation", from)
	r.see("repeated init", last.initialize("init", 5))
	from = p.stateEndOffset()
	p.restart()
	p.write()
	r.askAny("commit with the old id", p.endTxn, last.endRequest(true))
	p.end(true)
	p.noteLog("then")
	p.noteRecords("records", from)
}

func (p *txnProducer) stateEndOffset() int64 {
	resp := send[*kmsg.ListOffsetsResponse](p.r, p.r.Conn(), "setup.end offset", 7, offsetsAt(txnStateTopic, p.statePartition(), -1))
	return resp.Topics[0].Partitions[0].Offset
}

// statePartition is Java's hash code of the transactional ID, which is ASCII, modulo the number of partitions.
func (p *txnProducer) statePartition() int32 {
	var hash int32
	for _, c := range p.txnID {
		hash = 31*hash + c
	}
	return max(hash, -hash) % txnStatePartitions
}

// noteRecords records the records of p's transactional ID in __transaction_state from offset on. It waits for the record
// of the current state, because a broker may report a transaction as complete before it has written that.
func (p *txnProducer) noteRecords(label string, offset int64) {
	key := (&kmsg.TxnMetadataKey{TransactionalID: p.txnID}).AppendTo(nil)
	current, n := p.state(), 0
	var last kmsg.TxnMetadataValue
	p.r.until(label, func() bool {
		req := fetchFrom(txnStateTopic, offset)
		req.Topics[0].Partitions[0].Partition = p.statePartition()
		partition := &send[*kmsg.FetchResponse](p.r, p.r.Conn(), label, 12, req).Topics[0].Partitions[0]
		p.r.must(label, partition.ErrorCode)
		var fetched kgo.FetchPartition
		fetched, offset = kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset}, partition, kgo.DefaultDecompressor(), nil)
		for _, rec := range fetched.Records {
			if bytes.Equal(rec.Key, key) {
				last = p.r.noteTxnValue(fmt.Sprintf("%s[%d]", label, n), rec.Value)
				n++
			}
		}
		return offset == partition.HighWatermark && last.State.String() == current.State && last.ProducerEpoch == current.ProducerEpoch
	})
}

// noteTxnValue records the bytes of a value, with each time replaced by 1 and each producer ID by its number. Tagged
// fields that are not in Kafka's schema are recorded separately.
func (r *Run) noteTxnValue(label string, value []byte) (v kmsg.TxnMetadataValue) {
	if err := v.ReadFrom(value); err != nil {
		r.fail(label, err)
	}
	if v.UnknownTags.Len() > 0 {
		v.UnknownTags.Each(func(tag uint32, _ []byte) { r.Note(fmt.Sprint(label, ".tag ", tag), present) })
		v.UnknownTags = kmsg.Tags{}
		value = v.AppendTo(nil)
	}
	// Each field is searched for after the one before it, because a small ID is also found in a list of partitions.
	value = bytes.Clone(value)
	rest := value[2:] // after the version
	replace := func(old, with int64) {
		if i := bytes.Index(rest, binary.BigEndian.AppendUint64(nil, uint64(old))); old >= 0 && i >= 0 {
			binary.BigEndian.PutUint64(rest[i:], uint64(with))
			rest = rest[i+8:]
		}
	}
	number := func(id int64) int64 { return int64(slices.Index(r.producers, id) + 1) }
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
	r.Note(label, fmt.Sprintf("%s epoch %d %s", v.State, v.ProducerEpoch, text))
	return v
}
