package isr

// A broker probes each other active broker ProbesPerSession times per session timeout.
const ProbesPerSession = 3

const (
	// MissesToCut is the number of probe intervals in a row without an answer after which the link to a broker counts as
	// cut, that is, the broker counts as unreachable. That many intervals take longer than the session timeout, so a dead
	// broker is fenced before its links count as cut.
	MissesToCut = 4
	// intervalsToRestore is the number of intervals for which a link still counts as cut once it answers again. A link
	// that fails again and again is therefore not reported as restored in between.
	intervalsToRestore = 6
)

// Link decides from the answers to probes whether a broker reaches another. The broker reports cut links in its
// heartbeats, and the controller moves leaderships away from them. A Link counts probe intervals, not time, so that a
// pause of this process is not blamed on the other broker. The zero value is a link that works.
type Link struct {
	misses    int // intervals in a row without an answer
	restoreIn int // probe intervals until the link no longer counts as cut
}

// Tick ends a probe interval. answered says whether the other broker has answered during it.
func (l *Link) Tick(answered bool) {
	l.misses++
	if answered {
		l.misses = 0
	}
	if l.misses >= MissesToCut {
		l.restoreIn = intervalsToRestore
	} else if l.restoreIn > 0 {
		l.restoreIn--
	}
}

// Cut reports whether the other broker has missed MissesToCut intervals in a row, and fewer than intervalsToRestore
// intervals have passed since the last such miss.
func (l *Link) Cut() bool { return l.restoreIn > 0 }
