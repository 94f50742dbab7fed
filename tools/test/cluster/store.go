package cluster

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"millrace/broker/feature/tier/store/storetest"
	"millrace/tools/test/rig"
)

// The values of --store.
const (
	someSchedules = "some"
	allSchedules  = "all"
	noSchedules   = "none"
)

// storePlan is how a schedule uses a remote store. All topics that are not compacted are then tiered.
type storePlan struct {
	backups, encrypted bool
	// faults has those of each round, one after the other.
	faults [][]storeFault
}

// storeFault concerns the requests of all nodes. Its times count from the start of its round.
type storeFault struct {
	kind       storeFaultKind
	percent    int // of the requests
	start, end time.Duration
}

type storeFaultKind string

const (
	slowStore    storeFaultKind = "is slow"
	failingStore storeFaultKind = "fails"
	lossyStore   storeFaultKind = "loses answers"
	silentStore  storeFaultKind = "does not answer"
	absentStore  storeFaultKind = "closes connections"

	// slowestRequest is the longest delay of slowStore.
	slowestRequest = 3 * time.Second
)

var storeFaultKinds = []storeFaultKind{slowStore, failingStore, lossyStore, lossyStore, silentStore, absentStore}

func (f storeFault) String() string {
	return fmt.Sprintf("store: %s for %d%% of the requests until %.1fs", f.kind, f.percent, f.end.Seconds())
}

func (p *storePlan) String() string {
	text := "tiered"
	if p.backups {
		text += ", backed up"
	}
	if p.encrypted {
		text += ", encrypted"
	}
	return text
}

// drawStore fits the faults of the store into the rounds, so that those take no longer.
func (g *generator) drawStore() *storePlan {
	p := &storePlan{backups: g.oneIn(2), encrypted: g.oneIn(3)}
	for _, r := range g.schedule.rounds {
		var faults []storeFault
		for start, end := g.between(0, onset), r.end(); start < end; {
			f := storeFault{kind: oneOf(g, storeFaultKinds...), percent: oneOf(g, 10, 40, 100, 100), start: start}
			f.end = min(start+g.between(time.Second, oneOf(g, 3*time.Second, 7*time.Second, hold)), end)
			faults, start = append(faults, f), f.end+g.between(0, shortRound)
		}
		p.faults = append(p.faults, faults)
	}
	return p
}

// remoteStore is an S3 server in the tester's process.
type remoteStore struct {
	*storetest.Server
	plan *storePlan
	// settings are those of every node.
	settings []string
	faulty   atomic.Bool
}

func startStore(plan *storePlan, host, dir string) (*remoteStore, error) {
	server, err := storetest.StartOn(host)
	if err != nil {
		return nil, err
	}
	s := &remoteStore{Server: server, plan: plan}
	s.settings = []string{"remote.storage.url=" + s.URL, "log.remote.storage.enable=true", "log.local.retention.ms=1"}
	if plan.backups {
		s.settings = append(s.settings, "backup.interval.ms=5000", "backup.retention.ms=12000")
	}
	if plan.encrypted {
		key, path := make([]byte, 32), filepath.Join(dir, "store.key")
		rand.Read(key)
		s.settings = append(s.settings, "remote.storage.key.file="+path)
		err = os.WriteFile(path, []byte(base64.StdEncoding.EncodeToString(key)+"\n"), 0o600)
	}
	return s, err
}

// isFaulty reports whether a fault is active. s may be nil.
func (s *remoteStore) isFaulty() bool { return s != nil && s.faulty.Load() }

// disturbStore injects the store's faults of one round, if there is a store.
func (in injector) disturbStore(ctx context.Context, round int) error {
	s := in.cluster.store
	if s == nil {
		return nil
	}
	for _, f := range s.plan.faults[round] {
		if err := in.until(ctx, f.start); err != nil {
			return err
		}
		in.timeline.Print(f)
		s.faulty.Store(true)
		s.SetFaults(func(storetest.Request) storetest.Fault { return f.choose(ctx) })
		err := in.until(ctx, f.end)
		s.SetFaults(nil)
		s.faulty.Store(false)
		if err != nil {
			return err
		}
		in.timeline.Printf("repaired: %v", f)
	}
	return nil
}

func (f storeFault) choose(ctx context.Context) storetest.Fault {
	switch {
	case mathrand.IntN(100) >= f.percent:
	case f.kind == slowStore:
		_ = rig.Sleep(ctx, mathrand.N(slowestRequest)) // the request may take effect after its sender has died
	case f.kind == failingStore:
		return storetest.Fail
	case f.kind == lossyStore:
		return storetest.LoseAnswer
	case f.kind == silentStore:
		return storetest.Hang
	case f.kind == absentStore:
		return storetest.Disconnect
	}
	return storetest.None
}
