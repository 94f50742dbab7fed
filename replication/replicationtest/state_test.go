package replicationtest

import (
	"cmp"
	"hash/maphash"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unsafe"

	"millrace/replication/election"
	"millrace/replication/isr"
)

// This file saves and hashes a world. It uses reflection, so that it sees the private fields of the state machines, and does not
// miss one that is added later.

// constantFields never change during an exploration, or only grow at their end.
var constantFields = fieldSet("world.scenario", "world.hooks", "scheduler.random", "controller.log", "Config.Cluster", "world.trace")

var unhashedFields = fieldSet(
	// These lead back to the world or to their owner, or are hashed by hand.
	"node.world", "network.world", "controller.world", "process.node", "replica.process", "replica.log", "Replica.cfg", "Replica.log",
	"world.scheduler", "node.lostIn", "process.applied",
	// These have no influence on an exploration.
	"world.stats", "world.violation", "history.commits", "connection.arrival", "replica.frame", "replica.flushBegan", "replica.readTo",
	"process.lease", "process.backlog", "process.clock", "process.links", "Config.Timeouts", "Replica.now", "backoff.pause",
	"Controller.lastTick", "Controller.leaders", "PartitionChange.Reason", "BrokerChange.Reason", "AlterPartition.Reason",
	// These only make the next number unique.
	"node.starts", "node.disks", "replica.timers", "memoryLog.cuts", "Replica.lastSubscriptionNumber", "process.subscriptions",
	"Image.next", "Heartbeat.NextMetadataOffset",
	// These follow from other fields, except for values that are left over and have no effect.
	"Replica.nextTickAt", "leadership.resendAt", "following.requestedLogStart",
)

// fieldSet returns a set of names of the form Type.field. It panics if a world has such a type without that field. A renamed
// field would otherwise be hashed, and the exploration would find new states until the memory is exhausted.
func fieldSet(names ...string) map[string]bool {
	known := map[string]bool{}
	collectNames(reflect.TypeFor[world](), map[reflect.Type]bool{}, known)
	set := map[string]bool{}
	for _, name := range names {
		if typeName, _, _ := strings.Cut(name, "."); known[typeName] && !known[name] {
			panic("there is no field " + name)
		}
		set[name] = true
	}
	return set
}

// collectNames adds the names of the struct types that t refers to, and the names of their fields in the form Type.field.
func collectNames(t reflect.Type, visited map[reflect.Type]bool, names map[string]bool) {
	if visited[t] {
		return
	}
	visited[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		collectNames(t.Elem(), visited, names)
	case reflect.Struct:
		names[t.Name()] = true
		for field := range t.Fields() {
			names[t.Name()+"."+field.Name] = true
			collectNames(field.Type, visited, names)
		}
	}
}

// snapshot has a copy of every object of a world. Restoring it overwrites the same objects, so the functions of the waiting events
// stay valid.
type snapshot []savedObject

type savedObject struct{ original, content reflect.Value }

func (s snapshot) restore() {
	for _, o := range s {
		switch o.original.Kind() {
		case reflect.Slice:
			reflect.Copy(o.original, o.content)
		case reflect.Map:
			o.original.Clear()
			for key, value := range o.content.Seq2() {
				o.original.SetMapIndex(key, value)
			}
		default:
			o.original.Set(o.content)
		}
	}
}

// saver makes snapshots.
type saver struct {
	// visitors has, for each type, a function that saves all that a value refers to. It is nil if that never changes.
	visitors map[reflect.Type]func(unsafe.Pointer)
	objects  snapshot
	pointers []unsafe.Pointer
}

func newSaver() *saver {
	// The metadata is replaced, never modified.
	return &saver{visitors: map[reflect.Type]func(unsafe.Pointer){
		reflect.TypeFor[isr.PartitionState](): nil, reflect.TypeFor[election.Partition](): nil, reflect.TypeFor[election.Broker](): nil,
		reflect.TypeFor[election.Registration](): nil, reflect.TypeFor[*isr.AlterPartition](): nil, reflect.TypeFor[*event](): nil,
	}}
}

func (s *saver) save(w *world) snapshot {
	s.objects, s.pointers = make(snapshot, 0, len(s.objects)), s.pointers[:0]
	s.visitor(reflect.TypeFor[*world]())(unsafe.Pointer(&w))
	for _, e := range w.queue { // they may refer to a connection or a sender that nothing else does
		if data, ok := e.data.([]any); ok {
			s.visitObject(reflect.ValueOf(data[0]))
		} else {
			s.visitObject(reflect.ValueOf(e.data))
		}
	}
	return s.objects
}

func (s *saver) visitObject(v reflect.Value) {
	if v.Kind() == reflect.Pointer {
		s.visitor(v.Type())(unsafe.Pointer(new(v.UnsafePointer())))
	}
}

func (s *saver) visitor(t reflect.Type) func(unsafe.Pointer) {
	visit, known := s.visitors[t]
	if !known {
		s.visitors[t] = func(p unsafe.Pointer) { visit(p) } // for a type that refers to itself
		visit = s.newVisitor(t)
		s.visitors[t] = visit
	}
	return visit
}

// newVisitor leaves out interfaces. Those of a world lead to objects that its pointers lead to as well.
func (s *saver) newVisitor(t reflect.Type) func(unsafe.Pointer) {
	switch t.Kind() {
	case reflect.Pointer:
		visit := s.visitor(t.Elem())
		return func(p unsafe.Pointer) {
			to := *(*unsafe.Pointer)(p)
			if _, isNew := indexOf(&s.pointers, to); !isNew || to == nil {
				return
			}
			object, content := reflect.NewAt(t.Elem(), to).Elem(), reflect.New(t.Elem()).Elem()
			content.Set(object)
			s.objects = append(s.objects, savedObject{object, content})
			if visit != nil {
				visit(to)
			}
		}
	case reflect.Slice:
		visit := s.visitor(t.Elem())
		return func(p unsafe.Pointer) {
			if len(*(*[]byte)(p)) == 0 {
				return
			}
			elements := reflect.NewAt(t, p).Elem()
			elements = elements.Slice(0, elements.Len()) // a header of its own
			s.objects = append(s.objects, savedObject{elements, reflect.AppendSlice(reflect.Zero(t), elements)})
			for i := 0; visit != nil && i < elements.Len(); i++ {
				visit(elements.Index(i).Addr().UnsafePointer())
			}
		}
	case reflect.Map:
		return func(p unsafe.Pointer) {
			if m := reflect.NewAt(t, p).Elem(); !m.IsNil() {
				content := reflect.MakeMap(t)
				for key, value := range m.Seq2() {
					content.SetMapIndex(key, value)
					s.visitObject(value)
				}
				s.objects = append(s.objects, savedObject{reflect.ValueOf(m.Interface()), content})
			}
		}
	}
	var offsets []uintptr
	var visits []func(unsafe.Pointer)
	for i := 0; t.Kind() == reflect.Array && i < t.Len() && s.visitor(t.Elem()) != nil; i++ {
		offsets, visits = append(offsets, uintptr(i)*t.Elem().Size()), append(visits, s.visitor(t.Elem()))
	}
	for i := 0; t.Kind() == reflect.Struct && i < t.NumField(); i++ {
		if f := t.Field(i); !constantFields[t.Name()+"."+f.Name] && s.visitor(f.Type) != nil {
			offsets, visits = append(offsets, f.Offset), append(visits, s.visitor(f.Type))
		}
	}
	if visits == nil {
		return nil
	}
	return func(p unsafe.Pointer) {
		for i, visit := range visits {
			visit(unsafe.Add(p, offsets[i]))
		}
	}
}

// hasher computes a hash that is the same for worlds that can only behave alike. So it reduces a time to whether it has come, a
// partition epoch to its rank, and an identifier to the order of its first appearance.
type hasher struct {
	seed     maphash.Seed
	encoders map[reflect.Type]encoder

	// The state of one hash.
	now             time.Duration
	bytes           []byte
	pointers        []unsafe.Pointer
	uuids           []election.UUID
	brokerEpochs    []isr.BrokerEpoch
	subscriptions   []isr.Subscription
	partitionEpochs []isr.PartitionEpoch
}

// encoder adds the value at an address to a hash.
type encoder func(unsafe.Pointer)

func newHasher() *hasher {
	return &hasher{seed: maphash.MakeSeed(), encoders: map[reflect.Type]encoder{}}
}

// hash returns the hash of w with the given waiting events.
func (h *hasher) hash(w *world, events []*event) uint64 {
	h.now, h.bytes, h.pointers, h.uuids = w.now, h.bytes[:0], h.pointers[:0], h.uuids[:0]
	h.brokerEpochs, h.subscriptions, h.partitionEpochs = append(h.brokerEpochs[:0], isr.NoBrokerEpoch), h.subscriptions[:0], h.partitionEpochs[:0]
	add(h, &w)
	for _, n := range w.nodes {
		add(h, new(n.lossRegistered()))
		if n.process != nil {
			add(h, new(w.controller.log[n.process.applied:]))
		}
	}
	for _, e := range events {
		add(h, &e.label)
	}
	distinct := slices.Compact(slices.Sorted(slices.Values(h.partitionEpochs)))
	for _, epoch := range h.partitionEpochs {
		h.addNumber(slices.Index(distinct, epoch))
	}
	return maphash.Bytes(h.seed, h.bytes)
}

func add[T any](h *hasher, value *T) { h.encoder(reflect.TypeFor[T]())(unsafe.Pointer(value)) }

func (h *hasher) addNumber(n int) { h.bytes = append(h.bytes, byte(n), byte(n>>8)) }

func (h *hasher) encoder(t reflect.Type) encoder {
	e := h.encoders[t]
	if e == nil {
		h.encoders[t] = func(p unsafe.Pointer) { e(p) } // for a type that refers to itself
		e = h.newEncoder(t)
		h.encoders[t] = e
	}
	return e
}

// indexOf returns the position of x in *s, where it adds a new x.
func indexOf[T comparable](s *[]T, x T) (i int, isNew bool) {
	if i = slices.Index(*s, x); i >= 0 {
		return i, false
	}
	*s = append(*s, x)
	return len(*s) - 1, true
}

// identify adds the number of an identifier.
func identify[T comparable](h *hasher, known *[]T, id T) {
	i, _ := indexOf(known, id)
	h.addNumber(i)
}

// specialEncoder returns nil unless values of type t are reduced.
func (h *hasher) specialEncoder(t reflect.Type) encoder {
	switch t {
	case reflect.TypeFor[election.UUID]():
		return func(p unsafe.Pointer) { identify(h, &h.uuids, *(*election.UUID)(p)) }
	case reflect.TypeFor[isr.BrokerEpoch]():
		return func(p unsafe.Pointer) { identify(h, &h.brokerEpochs, *(*isr.BrokerEpoch)(p)) }
	case reflect.TypeFor[isr.Subscription]():
		return func(p unsafe.Pointer) {
			s := *(*isr.Subscription)(p)
			h.addNumber(int(s.LeaderEpoch))
			identify(h, &h.brokerEpochs, s.BrokerEpoch)
			identify(h, &h.subscriptions, s)
		}
	case reflect.TypeFor[isr.PartitionEpoch]():
		return func(p unsafe.Pointer) { h.partitionEpochs = append(h.partitionEpochs, *(*isr.PartitionEpoch)(p)) }
	case reflect.TypeFor[time.Duration]():
		return func(p unsafe.Pointer) { h.addTime(max(*(*time.Duration)(p), h.now)) }
	case reflect.TypeFor[error]():
		return func(p unsafe.Pointer) { h.addBool(*(*error)(p) == nil) }
	case reflect.TypeFor[func() bool]():
		return func(p unsafe.Pointer) { h.addBool((*(*func() bool)(p))()) }
	}
	return nil
}

// addTime adds whether t is in the past, the present or the future, or is never.
func (h *hasher) addTime(t time.Duration) {
	h.addBool(t == math.MaxInt64)
	h.addNumber(cmp.Compare(t, h.now))
}

func (h *hasher) addBool(b bool) {
	h.bytes = append(h.bytes, 0)
	if b {
		h.bytes[len(h.bytes)-1] = 1
	}
}

// isPlain reports whether the bytes of a value of type t can be hashed as they are.
func (h *hasher) isPlain(t reflect.Type) bool {
	if t.Kind() == reflect.Array {
		return h.specialEncoder(t) == nil && h.isPlain(t.Elem())
	}
	return h.specialEncoder(t) == nil && t.Kind() <= reflect.Float64
}

func (h *hasher) bytesEncoder(size uintptr) encoder {
	return func(p unsafe.Pointer) { h.bytes = append(h.bytes, unsafe.Slice((*byte)(p), size)...) }
}

func (h *hasher) newEncoder(t reflect.Type) encoder {
	if e := h.specialEncoder(t); e != nil {
		return e
	}
	if h.isPlain(t) {
		return h.bytesEncoder(t.Size())
	}
	switch t.Kind() {
	case reflect.Pointer:
		return h.pointerEncoder(t)
	case reflect.Struct:
		return h.structEncoder(t)
	case reflect.String:
		return func(p unsafe.Pointer) { h.bytes = append(append(h.bytes, *(*string)(p)...), 0) }
	case reflect.Array:
		element, size, n := h.encoder(t.Elem()), t.Elem().Size(), t.Len()
		return func(p unsafe.Pointer) {
			for i := range n {
				element(unsafe.Add(p, uintptr(i)*size))
			}
		}
	case reflect.Slice:
		element, size, plain := h.encoder(t.Elem()), t.Elem().Size(), h.isPlain(t.Elem())
		return func(p unsafe.Pointer) {
			s := *(*[]byte)(p) // the header does not depend on the type of the elements
			h.addNumber(len(s))
			if plain {
				h.bytes = append(h.bytes, unsafe.Slice(unsafe.SliceData(s), uintptr(len(s))*size)...)
				return
			}
			for i := range len(s) {
				element(unsafe.Add(unsafe.Pointer(unsafe.SliceData(s)), uintptr(i)*size))
			}
		}
	case reflect.Interface:
		return func(p unsafe.Pointer) {
			if v := reflect.NewAt(t, p).Elem().Elem(); v.IsValid() {
				addressable := reflect.New(v.Type())
				addressable.Elem().Set(v)
				h.bytes = append(h.bytes, v.Type().Name()...)
				h.encoder(v.Type())(addressable.UnsafePointer())
			}
			h.addNumber(0)
		}
	case reflect.Map:
		// Only the controller has maps. Its sessions never expire here, and its pending elections are in a list too.
		return func(unsafe.Pointer) {}
	}
	panic("cannot hash " + t.String())
}

func (h *hasher) pointerEncoder(t reflect.Type) encoder {
	target, isProcess := h.encoder(t.Elem()), t == reflect.TypeFor[*process]()
	return func(p unsafe.Pointer) {
		to := *(*unsafe.Pointer)(p)
		if to == nil || isProcess && (*process)(to).ended() {
			h.addNumber(-1)
			return
		}
		i, isNew := indexOf(&h.pointers, to)
		h.addNumber(i)
		if isNew {
			target(to)
		}
	}
}

func (p *process) ended() bool { return p.node.process != p }

func (h *hasher) structEncoder(t reflect.Type) encoder {
	var offsets []uintptr
	var encoders []encoder
	plainEnd := ^uintptr(0) // adjacent plain fields are added together
	for f := range t.Fields() {
		switch name := t.Name() + "." + f.Name; {
		case unhashedFields[name] || constantFields[name]:
		case name == "follower.behindSince": // a beginning, not a deadline
			offsets, encoders = append(offsets, f.Offset), append(encoders, func(p unsafe.Pointer) { h.addTime(*(*time.Duration)(p)) })
		case h.isPlain(f.Type):
			if f.Offset != plainEnd {
				offsets, encoders = append(offsets, f.Offset), append(encoders, nil)
			}
			plainEnd = f.Offset + f.Type.Size()
			encoders[len(encoders)-1] = h.bytesEncoder(plainEnd - offsets[len(offsets)-1])
		default:
			offsets, encoders = append(offsets, f.Offset), append(encoders, h.encoder(f.Type))
		}
	}
	return func(p unsafe.Pointer) {
		for i, e := range encoders {
			e(unsafe.Add(p, offsets[i]))
		}
	}
}
