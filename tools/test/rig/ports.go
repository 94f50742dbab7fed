package rig

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// Ports are chosen below the kernel's ephemeral range. Clients keep dialing a dead broker, and a client that is
// assigned the port it dials connects to itself and prevents the broker from listening.
const (
	firstPort = 15000
	lastPort  = 30000
	maxTries  = 100
)

// chosen has the ports that were handed out. One of them may be free only because its broker is starting, or has been killed.
var chosen sync.Map

// FindPorts sets each empty address to a free port on 127.0.0.1. If another process takes the port before the broker
// starts, the broker reports the conflict and the run fails.
func FindPorts(addrs ...*string) error {
	for _, addr := range addrs {
		for tries := 0; *addr == ""; tries++ {
			port := firstPort + rand.IntN(lastPort-firstPort)
			if _, taken := chosen.LoadOrStore(port, true); taken && tries < maxTries/2 { // a long run may have used most ports
				continue
			}
			l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
			if err == nil {
				defer l.Close()
				*addr = l.Addr().String()
			} else if tries == maxTries {
				return fmt.Errorf("find a free port: %w", err)
			}
		}
	}
	return nil
}
