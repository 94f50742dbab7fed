package broker

import (
	"fmt"
	"hash/fnv"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"millrace/broker/base/clock"
	"millrace/broker/feature/tier"
	"millrace/segment"
)

// newTierService must precede the replicas, which read through it.
func (b *Broker) newTierService() (*tier.Service, error) {
	return tier.New(tier.Options{
		Config: b.config.Store(), MemoryBytes: b.memory.Tier, Place: placeOf(b.dirs.Opened), Image: b.meta.Image, Change: b.client.ChangeTier,
		Call:       func(broker int32, req kmsg.Request, done func(kmsg.Response, error)) { b.calls.Call(broker, req, done) }, // created later
		Committing: func(index int32) ([]int64, bool) { return b.transactions.Committing(index) },                             // likewise
		NowMs:      b.clock.NowMs, ExpiryMs: b.dirs.ExpiryMs, Logger: b.log,
	})
}

// placeOf identifies the log dirs and this boot of the machine.
func placeOf(dirs []*segment.Dir) string {
	h := fnv.New64a()
	fmt.Fprint(h, clock.BootID())
	for _, d := range dirs {
		// The parent tells containers apart, which all use the same path. An error only makes it a new place.
		var dir, parent unix.Stat_t
		_, _ = unix.Stat(d.Path(), &dir), unix.Stat(d.Path()+"/..", &parent)
		fmt.Fprintln(h, d.Path(), dir.Dev, parent.Dev, parent.Ino)
	}
	return strconv.FormatUint(h.Sum64(), 36)
}
