package tier

import (
	"fmt"
	"hash/fnv"
	"strconv"

	"golang.org/x/sys/unix"

	"millrace/broker/base/clock"
	"millrace/segment"
)

// PlaceOf identifies the log dirs and this boot of the machine, for Options.Place.
func PlaceOf(dirs []*segment.Dir) string {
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
