package share

import (
	"hash/maphash"

	"millrace/broker/api/share/window"
	"millrace/broker/meta"
)

// keySeed keeps clients from finding keys or group names with the same hash. Hashes are not stored, so each process has its own.
var keySeed = maphash.MakeSeed()

// keyOf returns the hash of a record's key. An empty key is a key like any other.
func keyOf(key []byte) window.Key {
	if key == nil {
		return window.NoKey
	}
	return max(window.Key(maphash.Bytes(keySeed, key)), window.NoKey+1)
}

// orderLog notes which warnings about order by key a share partition has logged. Each is logged once.
type orderLog struct{ priority, stall bool }

// limitOrder bounds how far an ordered partition reads ahead. Without the bound, charge would close the partition after each
// load. The partition may grow by half of its user's free memory, minus a reserve for sessions and for other groups.
// partition.mu must be held.
func (p *partition) limitOrder() {
	if p.plan.keys {
		p.windows.LimitBytes(p.held.Amount + (p.s.bytes.Room(p.held.User)-p.s.opts.MaxBytes/8)/2)
	}
}

// logIgnoredPriority reports a conflict that the controller cannot see. partition.mu must be held.
func (p *partition) logIgnoredPriority(t *meta.Topic) {
	if p.plan.keys && p.s.opts.Filter.HasLevels(t.Config) && !p.logged.priority {
		p.logged.priority = true
		p.s.opts.Logger.Warn("ignoring the topic's priorities, because the share group has share.ordered=key",
			"group", p.key.Group, "partition", p.replica)
	}
}

// logStall reports that some keys hold up all others. partition.mu must be held.
func (p *partition) logStall() {
	if !p.logged.stall && p.windows.Stalled() {
		p.logged.stall = true
		p.s.opts.Logger.Warn("too many records wait for earlier ones with their key, so records with other keys wait too",
			"group", p.key.Group, "partition", p.replica, "blocked", p.windows.Count(window.Blocked), "oldest_offset", p.windows.Start())
	}
}
