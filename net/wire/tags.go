package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// TaggedField returns the value of a tagged field that kmsg does not know, or nil if it is absent.
func TaggedField(tags *kmsg.Tags, tag uint32) (value []byte) {
	tags.Each(func(t uint32, field []byte) {
		if t == tag {
			value = field
		}
	})
	return value
}
