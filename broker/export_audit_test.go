package broker

import "github.com/twmb/franz-go/pkg/kmsg"

// ChangingAPIs returns the keys of the API table's rows that are not marked as read-only.
func (b *Broker) ChangingAPIs() (keys []kmsg.Key) {
	for _, a := range b.table(nil) {
		if !a.SideEffectFree {
			keys = append(keys, kmsg.Key(a.Key))
		}
	}
	return keys
}
