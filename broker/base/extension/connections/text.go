package connections

import (
	"net"
	"slices"
	"strconv"
	"strings"
)

// Address returns the client's IP address, with the port if it has one.
func (c Connection) Address() string {
	if c.Port == 0 {
		return c.IP
	}
	return net.JoinHostPort(c.IP, strconv.Itoa(int(c.Port)))
}

// Library returns the name and the version of the client's software, or "".
func (c Connection) Library() string {
	if c.Software == "" {
		return ""
	}
	return c.Software + "/" + c.SoftwareVersion
}

// Topics returns the recent topics of both directions, sorted and separated by commas.
func (c Connection) Topics() string {
	all := slices.Concat(c.Produced, c.Fetched)
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ",")
}
