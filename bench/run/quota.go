package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/result"
)

// quotaMBPerS is the tenant's producer_byte_rate. It counts whole requests, which are about 1 % larger than their values.
const quotaMBPerS = 10

// quotaCell has the tenant's throughput.
var quotaCell = cell{scenario: "quota", phase: "throttled", partitions: 1}

func quotaDeviation(x row) float64 { return 100 * math.Abs(x.MBPerS/quotaMBPerS-1) }

// measureQuota lets the tenant produce as fast as its quota allows, beside a paced producer of another user.
func (s *securitySuite) measureQuota(ctx context.Context, n *nodes) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.addr))
	if err != nil {
		return err
	}
	defer cl.Close()
	admin, topic := kadm.NewClient(cl), n.newTopic()
	if err := setQuota(ctx, admin, false); err != nil {
		return err
	}
	paced, err := s.measureAlone(ctx, n.bench, asUser(n.peer, neighbour), "quota", 2*s.length)
	if err != nil {
		return err
	}
	if err := n.createOn(ctx, topic, 1, 1); err != nil {
		return err
	}
	w := work{mode: "produce", size: recordBytes, records: math.MaxInt64, cut: true}
	var x result.Phase
	err = n.o.loadWhile(ctx, asUser(n.peer, tenant), topic, w, func() (err error) {
		time.Sleep(s.lead) // a new client may exceed its quota until the window is full
		x, err = measureGrowth(ctx, admin, topic, func() error { return paced.measure(ctx, beside, 2*s.length) })
		return err
	}, func(whole result.Phase) error {
		x.Phase, x.Errors, x.FirstError = quotaCell.phase, whole.Errors, whole.FirstError
		return nil
	})
	if err != nil {
		return err
	}
	return errors.Join(n.keep(trial{scenario: quotaCell.scenario, together: true}, n.peer, 1)(x), setQuota(ctx, admin, true))
}

// setQuota sets or removes the tenant's quota.
func setQuota(ctx context.Context, admin *kadm.Client, remove bool) error {
	results, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new(tenant)}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: quotaMBPerS * 1e6, Remove: remove}},
	}})
	for _, r := range results {
		err = errors.Join(err, r.Err)
	}
	if err != nil {
		return fmt.Errorf("alter the quota: %w", err)
	}
	return nil
}

// measureGrowth returns the rate at which a topic with one partition grows while f runs.
func measureGrowth(ctx context.Context, admin *kadm.Client, topic string, f func() error) (result.Phase, error) {
	end := func() (int64, error) {
		ends, err := admin.ListEndOffsets(ctx, topic)
		return ends[topic][0].Offset, errors.Join(err, ends.Error())
	}
	first, err := end()
	if err != nil {
		return result.Phase{}, err
	}
	began := time.Now()
	if err := f(); err != nil {
		return result.Phase{}, err
	}
	last, err := end()
	x := result.Phase{Partitions: 1, Records: last - first, Size: recordBytes, Seconds: time.Since(began).Seconds()}
	x.MBPerS = 1000 * x.GB() / x.Seconds
	return x, err
}
