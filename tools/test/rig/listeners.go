package rig

import (
	"slices"
	"strings"
)

// Set adds KEY=VALUE settings to all nodes, from their next start on. The last value of a key applies.
func (c *Cluster) Set(sets ...string) {
	for _, n := range c.Nodes {
		n.Set(sets...)
	}
}

// AddListener adds a listener on a free port to all nodes, from their next start on. It returns the listener's
// addresses, separated by commas.
func (c *Cluster) AddListener(name string) (bootstrap string, err error) {
	addrs := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		if err := FindPorts(&addrs[i]); err != nil {
			return "", err
		}
		listeners := slices.IndexFunc(n.Command, func(arg string) bool { return strings.HasPrefix(arg, "listeners=") })
		n.Command[listeners] += "," + name + "://" + addrs[i]
	}
	return strings.Join(addrs, ","), nil
}

// AddRegistry gives all nodes a schema registry on a free port, from their next start on. It returns the addresses.
func (c *Cluster) AddRegistry() ([]string, error) {
	addrs := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		if err := FindPorts(&addrs[i]); err != nil {
			return nil, err
		}
		n.Set("schema.registry.listener=" + addrs[i])
	}
	return addrs, nil
}
