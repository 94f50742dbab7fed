package clock

const (
	// minExpiryJumpMs is the smallest change of the cluster's time that expiry treats as a jump.
	minExpiryJumpMs = 60_000
	// expiryProbationMs is how long expiry ignores a forward jump, which gives an operator time to correct the clocks.
	expiryProbationMs = 24 * 60 * 60_000
)

// expiryGuard follows the cluster's time, but ignores a forward jump for a day. It follows a backward jump at once,
// because that only keeps data longer.
type expiryGuard struct {
	Base int64     `json:"base"` // 0: the next time is accepted
	Jump probation `json:"jump"`
	// Booted is set from a boot until the first advance. Base then lacks the time for which the machine was off.
	Booted bool `json:"booted"`
}

// lastRun is what a node knows of its run before a boot. It is zero if there was none.
type lastRun struct {
	timeMs, expiryMs int64
	servedMs         int64 // of the expiry guard's probation
}

// resumeExpiry returns the guard after a boot. The probation that was served counts, unless the clock may have jumped again.
func resumeExpiry(last lastRun, r reading) expiryGuard {
	g := expiryGuard{Base: last.expiryMs - r.upMs, Booted: true}
	if offMs := r.wallMs - last.timeMs; last.servedMs > 0 && offMs >= 0 && offMs <= maxDowntimeMs {
		g.Jump = probation{r.base(), r.upMs - last.servedMs}
	}
	return g
}

// advance takes the base of the cluster's time.
func (g *expiryGuard) advance(base, upMs int64) {
	plausible := g.Base == 0 || base-g.Base < minExpiryJumpMs || g.Booted && base-g.Base <= maxDowntimeMs
	if plausible || g.Jump.servedMs(base, upMs, minExpiryJumpMs) >= expiryProbationMs {
		g.Base, g.Jump = base, probation{}
	}
	g.Booted = false
}
