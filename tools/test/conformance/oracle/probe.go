package oracle

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Probe is a short sequence of requests to a broker.
type Probe struct {
	Name  string // unique; the key in the differences file
	Rules []Rule // mask the values that cannot match
	Alone bool   // sees or changes the state of the whole broker
	Play  func(r *Run)
}

// Run is one execution of a probe against one broker. It collects the observed fields.
type Run struct {
	addr   string
	prefix string // of every topic, group and instance name; the same for both brokers
	rules  []Rule
	conns  []*Conn
	seen   []Field
	labels map[string]int // how often each label was used

	producers []int64 // the producer IDs that the broker handed out, in that order
}

// play runs p against the broker at addr and returns the observed fields. run makes names unique, so that a broker can
// be reused; the fields show ~ for the unique part. Only a failure to connect is an error; everything the broker does
// is an observation.
func play(p Probe, addr, run string) (seen []Field, err error) {
	r := &Run{addr: addr, prefix: run + "-" + p.Name, rules: p.Rules, labels: map[string]int{}}
	var wg sync.WaitGroup
	wg.Go(func() {
		defer func() {
			for _, c := range r.conns {
				c.Close()
			}
		}()
		if _, err = r.open(); err == nil {
			p.Play(r)
		}
	})
	wg.Wait()
	for i := range r.seen {
		r.seen[i].Path = strings.ReplaceAll(r.seen[i].Path, r.prefix, "~")
		r.seen[i].Value = strings.ReplaceAll(r.seen[i].Value, r.prefix, "~")
		r.seen[i].Value = r.producerName(r.seen[i])
		r.seen[i].Value = apply(p.Rules, r.seen[i])
	}
	return r.seen, err
}

func (r *Run) open() (*Conn, error) {
	c, err := dial(r.addr)
	if err == nil {
		r.conns = append(r.conns, c)
	}
	return c, err
}

// Conn returns the run's first connection.
func (r *Run) Conn() *Conn { return r.conns[0] }

// Dial opens another connection. A failure ends the run.
func (r *Run) Dial() *Conn {
	c, err := r.open()
	if err != nil {
		r.fail("dial", err)
	}
	return c
}

// Name returns a topic, group or instance name that is unique to this probe.
func (r *Run) Name(suffix string) string { return r.prefix + "-" + suffix }

// nameProducer makes the fields show a producer ID from the broker as "producer N", which is the same for both brokers.
func (r *Run) nameProducer(id int64) {
	if id >= 0 && !slices.Contains(r.producers, id) {
		r.producers = append(r.producers, id)
	}
}

// producerName returns the value of f, or its name if it is a named producer ID.
func (r *Run) producerName(f Field) string {
	id, err := strconv.ParseInt(f.Value, 10, 64)
	if i := slices.Index(r.producers, id); err == nil && i >= 0 && strings.HasSuffix(f.Path, ".ProducerID") {
		return fmt.Sprint("producer ", i+1)
	}
	return f.Value
}

// Note records a value under label.
func (r *Run) Note(label string, value any) {
	r.seen = append(r.seen, Field{r.unique(label), fmt.Sprint(value)})
}

// unique appends a number to a label that was already used in this run, so that repeated requests are compared
// separately.
func (r *Run) unique(label string) string {
	r.labels[label]++
	if n := r.labels[label]; n > 1 {
		return fmt.Sprintf("%s#%d", label, n)
	}
	return label
}

// fail records err and ends the run, so that a missing response is one difference rather than one for every later step.
func (r *Run) fail(label string, err error) {
	r.Note(label, err)
	runtime.Goexit()
}

// see records a decoded response.
func (r *Run) see(label string, resp kmsg.Response) {
	r.seen = fields(r.seen, r.unique(label), reflect.ValueOf(resp), r.rules)
}

// send returns the response to req without recording it.
func send[T kmsg.Response](r *Run, c *Conn, label string, version int16, req kmsg.Request) T {
	req.SetVersion(version)
	frame, correlation := c.encode(req)
	c.Write(frame)
	return receive[T](r, c, label, req, correlation)
}

// receive reads the answer to a request that was sent before.
func receive[T kmsg.Response](r *Run, c *Conn, label string, req kmsg.Request, correlation int32) T {
	payload, err := c.ReadFrame(answerTimeout)
	if err != nil {
		r.fail(label, err)
	}
	resp, left, err := decode(payload, req, correlation)
	if err != nil {
		r.fail(label, err)
	}
	if left != 0 {
		r.Note(label+".unaccounted", left)
	}
	return resp.(T)
}

// ask sends req at version on the first connection and records the response.
func ask[T kmsg.Response](r *Run, label string, version int16, req kmsg.Request) T {
	return askOn[T](r, r.Conn(), label, version, req)
}

// askOn is ask on a connection of choice.
func askOn[T kmsg.Response](r *Run, c *Conn, label string, version int16, req kmsg.Request) T {
	resp := send[T](r, c, label, version, req)
	r.see(label, resp)
	return resp
}

// askAny is ask for tables of requests, where the kind of response does not matter.
func (r *Run) askAny(label string, version int16, req kmsg.Request) {
	r.askAnyOn(r.Conn(), label, version, req)
}

// askAnyOn is askAny on a connection of choice.
func (r *Run) askAnyOn(c *Conn, label string, version int16, req kmsg.Request) {
	askOn[kmsg.Response](r, c, label, version, req)
}

// askVersions sends req at each version from first to last.
func (r *Run) askVersions(label string, first, last int16, req kmsg.Request) {
	for v := first; v <= last; v++ {
		r.askAny(fmt.Sprintf("%s v%d", label, v), v, req)
	}
}

// quiet is how long a probe waits to conclude that no response is coming.
const quiet = 700 * time.Millisecond

// outcome records the broker's reaction to invalid input: it closed the connection, stayed silent or answered.
func (r *Run) outcome(label string, c *Conn, wait time.Duration) {
	_, err := c.ReadFrame(wait)
	switch {
	case err == nil:
		r.Note(label, "answered")
	case errors.Is(err, errNoAnswer):
		r.Note(label, "silent")
	default:
		r.Note(label, err)
	}
}
