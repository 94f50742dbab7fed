package broker

import (
	"net"
	"strconv"
	"strings"

	"millrace/broker/base/config"
	"millrace/broker/http"
	"millrace/net/server"
	"millrace/segment"
)

// Report summarizes a broker that has just started, for display to the operator.
type Report struct {
	Cluster    string   // the node's roles and the voters of the metadata quorum; empty for a standalone node
	Listeners  []string // NAME://host:port as bound, plus the advertised address if it differs
	HTTP       string   // address of the HTTP server; empty if it is disabled
	Console    string   // URL of the web console; empty if it is disabled
	Password   string   // for access to the console from other machines; empty unless the node has generated a password
	Engine     string   // the I/O engine in use, and why
	IO         string   // direct or buffered writes, and why
	Cache      string   // the size of the cache of recent data
	Durability string   // the default durability setting
	StartMs    int64    // time from Start until the broker served requests
	Limits     []string // resource limits that are too low, and how to raise them

	Ports map[string]string // URLs of the features' HTTP ports, by name
}

// Report describes the running node.
func (b *Broker) Report() Report {
	im := b.meta.Image()
	r := Report{StartMs: b.startDuration.Milliseconds(), Durability: "flush", Ports: map[string]string{}}
	r.Limits = append(b.dirs.PartitionLimits(im), b.memory.Warnings(im.Config)...)
	if err := im.CheckBatchSizes(); err != nil {
		r.Limits = append(r.Limits, "memory: "+err.Error())
	}
	// A topic without overrides has the default durability.
	if t, err := im.Config.ResolveTopic(nil); err == nil {
		r.Durability = t.Durability
	}
	if b.server != nil {
		r.Listeners = describeListeners(b.server)
	}
	if address := b.config.Cluster.ControllerListener; address != "" {
		r.Listeners = append(r.Listeners, b.config.Cluster.ControllerListenerName+"://"+address)
	}
	if !b.meta.Alone() {
		r.Cluster = b.member.DescribeRoles()
	}
	if b.http != nil {
		r.HTTP, r.Password = b.http.Addr(), b.http.VisitorPassword()
		if b.config.HTTPServesConsole() {
			r.Console = http.ConsoleURL(r.HTTP, b.tls.Of(config.HTTPListener))
		}
	}
	for name, p := range b.ports {
		root := http.ConsoleURL(p.Addr(), b.tls.Of(config.HTTPListener)) // gives the root URL of any HTTP port
		r.Ports[name] = strings.TrimSuffix(root, "/")
	}
	r.Cache = b.memory.DescribeCache()
	r.Engine = b.dirs.Describe((*segment.Dir).Engine)
	r.IO = b.dirs.Describe((*segment.Dir).IO)
	return r
}

func describeListeners(s *server.Server) (lines []string) {
	for _, l := range s.Listeners() {
		line := l.Name + "://" + l.Addr.String()
		if public := net.JoinHostPort(l.AdvertisedHost, strconv.Itoa(int(l.AdvertisedPort))); public != l.Addr.String() {
			line += ", advertised as " + public
		}
		lines = append(lines, line)
	}
	return lines
}
