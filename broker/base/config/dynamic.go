package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// WithDynamic returns a new Broker with b's static configuration and the given dynamic configs. It fails if a value is
// not allowed.
func (b *Broker) WithDynamic(perBroker, clusterDefault map[string]string) (*Broker, error) {
	n := &Broker{table: b.table, static: b.static, membership: b.membership, ceilings: b.ceilings}
	n.perBroker, n.clusterDefault = b.Table().known(perBroker), b.Table().known(clusterDefault)
	if err := cmp.Or(b.Table().check(n.perBroker), b.Table().check(n.clusterDefault)); err != nil {
		return nil, err
	}
	if _, err := n.fill(); err != nil {
		return nil, err
	}
	return n, nil
}

// Layers holds a broker's dynamic configs: the per-broker values and the cluster-wide defaults.
type Layers struct{ PerBroker, ClusterDefault map[string]string }

// Usable returns the configs in d that are valid together with the static configuration and with each other.
func (b *Broker) Usable(d Layers) Layers {
	usable := Layers{map[string]string{}, map[string]string{}}
	layers := []struct{ from, to map[string]string }{{d.PerBroker, usable.PerBroker}, {d.ClusterDefault, usable.ClusterDefault}}
	// There can be any number of configs without effect. They conflict with nothing, so each is checked on its own, last.
	withoutEffect := func(name string) bool { o := b.Table().BrokerOption(name); return o == nil || o.Unused }
	for more := true; more; { // accepting one config can make another valid
		more = false
		for _, layer := range layers {
			for _, k := range slices.Sorted(maps.Keys(layer.from)) {
				if _, there := layer.to[k]; there || withoutEffect(k) {
					continue
				}
				layer.to[k] = layer.from[k]
				if _, err := b.WithDynamic(usable.PerBroker, usable.ClusterDefault); err != nil {
					delete(layer.to, k)
				} else {
					more = true
				}
			}
		}
	}
	for _, layer := range layers {
		for k, v := range layer.from {
			if withoutEffect(k) && b.Table().check(b.Table().known(map[string]string{k: v})) == nil {
				layer.to[k] = v
			}
		}
	}
	return usable
}

// WithAltered is WithDynamic for a change from was to now. A stored config that was already invalid, for example
// because the config file has changed, stays ignored and does not prevent other changes.
func (b *Broker) WithAltered(now, was Layers) (*Broker, error) {
	n, err := b.WithDynamic(now.PerBroker, now.ClusterDefault)
	if err == nil {
		return n, nil
	}
	usable := b.Usable(was)
	without := func(now, was, usable map[string]string) map[string]string {
		now = maps.Clone(now)
		maps.DeleteFunc(now, func(k, v string) bool {
			old, there := was[k]
			_, fitted := usable[k]
			return there && old == v && !fitted
		})
		return now
	}
	return b.WithDynamic(without(now.PerBroker, was.PerBroker, usable.PerBroker), without(now.ClusterDefault, was.ClusterDefault, usable.ClusterDefault))
}

// known returns a copy of layer without the unknown keys, which another version may have stored.
func (t *Table) known(layer map[string]string) map[string]string {
	m := make(map[string]string, len(layer))
	for k, v := range layer {
		if t.BrokerOption(k) != nil {
			m[k] = v
		}
	}
	return m
}

// ValidateDynamic checks that each changed config may be altered at run time, for one broker if perBroker is set and
// otherwise cluster-wide, and that each value is valid on its own. WithAltered checks the values in combination.
func (b *Broker) ValidateDynamic(changes map[string]string, perBroker bool) error {
	var unknown, fixed, unprefixed, local []string
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		switch o := b.Table().BrokerOption(name); {
		case o == nil:
			unknown = append(unknown, name)
		case o.Dynamic == ReadOnly:
			fixed = append(fixed, name)
		case o.Dynamic == PerListener:
			unprefixed = append(unprefixed, name)
		case o.Dynamic == PerBroker && !perBroker:
			local = append(local, name)
		}
	}
	switch {
	case len(unknown) > 0:
		return Refusal("Unknown broker config name: [" + strings.Join(unknown, ", ") + "]" +
			didYouMean(unknown[0], b.Table().Broker.Options))
	case len(fixed) > 0:
		return Refusal("Cannot update these configs dynamically: [" + strings.Join(fixed, ", ") + "]")
	case len(unprefixed) > 0:
		return Refusal("These security configs can be dynamically updated only per-listener using the listener prefix: [" +
			strings.Join(unprefixed, ", ") + "]")
	case len(local) > 0:
		return Refusal("Cannot update these configs at default cluster level, broker id must be specified: [" + strings.Join(local, ", ") + "]")
	}
	if err := b.Table().check(changes); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		if err := b.checkUnchanged(name, changes[name]); err != nil {
			return err
		}
	}
	if dirs, ok := changes["cordoned.log.dirs"]; ok {
		n, err := b.WithDynamic(map[string]string{"cordoned.log.dirs": dirs}, nil)
		if err == nil {
			_, err = n.cordonedDirs()
		}
		return err
	}
	return nil
}
