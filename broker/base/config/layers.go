package config

import "fmt"

// Value returns the effective value of a broker config and its source. ok is false if the name is unknown or the config
// has no value.
func (b *Broker) Value(name string) (value string, source Source, ok bool) {
	o := b.Table().BrokerOption(name)
	if o == nil {
		return "", Default, false
	}
	return b.effective(o)
}

func (b *Broker) effective(o *Option) (string, Source, bool) {
	text, source, ok := b.lookup(o)
	if v, err := o.Parse(text); err == nil {
		if adjusted := Format(b.adjust(o.Name, v)); adjusted != Format(v) {
			text = adjusted
		}
	}
	return text, source, ok
}

// lookup returns the text of a config in the first layer that has it.
func (b *Broker) lookup(o *Option) (string, Source, bool) {
	if v, ok := b.perBroker[o.Name]; ok {
		return v, DynamicBroker, true
	}
	if v, ok := b.clusterDefault[o.Name]; ok {
		return v, DynamicDefaultBroker, true
	}
	if v, ok := b.static[o.Name]; ok {
		return v, StaticBroker, true
	}
	return o.Default, Default, !o.Null
}

// Parsed returns the effective value of a config, or nil if it has none.
func (b *Broker) Parsed(name string) any { return b.adjust(name, b.configured(name)) }

// configured is like Parsed, without the node's adjustments. Every layer was validated when the Broker was
// built, so an unknown name or an invalid value is a bug in this package.
func (b *Broker) configured(name string) any {
	o := b.Table().Broker.byName[name]
	if o == nil {
		panic("config: no row for " + name)
	}
	text, _, ok := b.lookup(o)
	if !ok {
		return nil
	}
	v, err := o.Parse(text)
	if err != nil {
		panic(fmt.Sprintf("config: unchecked value: %v", err))
	}
	return v
}

func (b *Broker) num(name string) int64 { v, _ := b.Parsed(name).(int64); return v }
func (b *Broker) float(name string) float64 {
	v, _ := b.Parsed(name).(float64)
	return v
}
func (b *Broker) boolean(name string) bool { v, _ := b.Parsed(name).(bool); return v }
func (b *Broker) str(name string) string {
	v, _ := b.Parsed(name).(string)
	return v
}
func (b *Broker) list(name string) []string { v, _ := b.Parsed(name).([]string); return v }

// Invalid returns an InvalidError for the effective value of a config.
func (b *Broker) Invalid(name, reason string) error {
	value, _, _ := b.Value(name)
	return &InvalidError{name, value, reason}
}
