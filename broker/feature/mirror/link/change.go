package link

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/meta"
	"millrace/net/wire"
)

// Change is a request to the controller. It sets one of the fields after ID.
type Change struct {
	Name string `json:"name"`
	ID   string `json:"id"`

	Create     *Creation         `json:"create,omitempty"`
	Settings   *mirrors.Settings `json:"settings,omitempty"`
	Upstream   *[]string         `json:"upstream,omitempty"`
	Pause      bool              `json:"pause,omitempty"`
	Resume     *Resumption       `json:"resume,omitempty"`
	Delete     *Deletion         `json:"delete,omitempty"`
	Topics     []SourceTopic     `json:"topics,omitempty"`
	Lease      *Lease            `json:"lease,omitempty"`
	Freeze     *Freezing         `json:"freeze,omitempty"`
	Promote    *Promotion        `json:"promote,omitempty"`
	Partitions []PartitionUpdate `json:"partitions,omitempty"`
	Rights     *Rights           `json:"rights,omitempty"`
	Groups     []GroupConfigs    `json:"groups,omitempty"`
}

// Sender has the controller commit a change of a link, whose Name and ID it sets. It returns when this broker's image shows the effect.
type Sender func(context.Context, Link, Change) (Result, error)

// Creation creates a link. With Handovers it is a failback, which may also add to a link or replace a closed one.
type Creation struct {
	Link      Link       `json:"link"`
	Handovers []Handover `json:"handovers,omitempty"`
}

// Resumption ends a pause, and lets the stopped partitions of some topics try again.
type Resumption struct {
	Topics      mirrors.Filter `json:"topics"`
	SkipDeleted bool           `json:"skip_deleted,omitempty"`
}

// Deletion deletes a link.
type Deletion struct {
	Topics bool `json:"topics,omitempty"` // also those that are not promoted, without which such a link is kept
}

// Result is the answer to a Change that was committed.
type Result struct {
	// Refused has the topics, quotas and groups that were left out.
	Refused []mirrors.Note `json:"refused,omitempty"`
}

// TopicPlanner validates the changes of topics in one commit, and returns their records.
type TopicPlanner interface {
	Create(name string, partitions int32, overrides map[string]string) (meta.ID, []meta.Change, error)
	Grow(name string, partitions int32) ([]meta.Change, error)
	// Configure replaces the overrides of a topic.
	Configure(name string, overrides map[string]string) ([]meta.Change, error)
	// ConfigureGroup replaces the overrides of a group.
	ConfigureGroup(name string, overrides map[string]string) ([]meta.Change, error)
	// Delete deletes the views of t too.
	Delete(t *meta.Topic) ([]meta.Change, error)
}

// DiscardRemote returns the records that give up what a remote store has of a partition, if it has offsets at or above from. served
// reports that the log may lack what is given up.
type DiscardRemote func(im *meta.Image, topic meta.ID, index int32, from int64) (changes []meta.Change, served bool)

// edit is one call of Apply.
type edit struct {
	im      *meta.Image
	link    Link
	planner TopicPlanner
	discard DiscardRemote
	nowMs   int64
	changes []meta.Change
	result  Result
}

// Apply returns the records of a change. An error is a *wire.Error, and means that nothing may be committed.
func Apply(im *meta.Image, c Change, planner TopicPlanner, discard DiscardRemote, nowMs int64) ([]meta.Change, Result, error) {
	l, exists := Get(im, c.Name)
	e := &edit{im: im, link: l, planner: planner, discard: discard, nowMs: nowMs}
	var err error
	switch {
	case c.Create != nil:
		err = e.create(c.Create, exists)
	case c.Delete != nil && !exists: // a repetition
	case !exists || l.ID != c.ID:
		err = NotFound(c.Name)
	default:
		err = e.change(c)
	}
	if err != nil {
		return nil, Result{}, err
	}
	return e.changes, e.result, nil
}

func (e *edit) change(c Change) error {
	switch {
	case c.Settings != nil:
		e.link.Settings = *c.Settings
		e.putLink()
		return CheckSettings(e.link.Name, *c.Settings)
	case c.Upstream != nil:
		e.link.Upstream = (*c.Upstream)[:min(len(*c.Upstream), MaxUpstream)]
		e.putLink()
	case c.Pause:
		return e.setMode(Paused)
	case c.Resume != nil:
		return e.resume(c.Resume)
	case c.Delete != nil:
		return e.delete(c.Delete)
	case c.Lease != nil:
		return e.setLease(*c.Lease)
	case c.Freeze != nil:
		return e.setFrozen(c.Freeze)
	case c.Promote != nil:
		return e.promote(c.Promote)
	case c.Rights != nil:
		e.setRights(c.Rights)
	case len(c.Groups) > 0:
		e.configureGroups(c.Groups)
	case len(c.Topics) > 0:
		e.followTopics(c.Topics)
	default:
		e.updatePartitions(c.Partitions)
	}
	return nil
}

func (e *edit) add(changes ...meta.Change) { e.changes = append(e.changes, changes...) }
func (e *edit) putLink()                   { e.add(put(links, e.link.Name, e.link)) }
func (e *edit) putTopic(t Topic)           { e.add(put(topicsOf(e.link.Name), t.Name, t)) }

func refuse(code *kerr.Error, format string, args ...any) error {
	return &wire.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// NotFound returns the error for a mirror that does not exist.
func NotFound(name string) error {
	return refuse(kerr.ResourceNotFound, "there is no mirror %.100q; `millrace mirror list` shows those that exist", name)
}

const (
	maxLinks = 32
	// MaxUpstream bounds Link.Upstream.
	MaxUpstream = 32
	// maxSettingsBytes keeps a Link within the size of a config that Kafka's tools can read.
	maxSettingsBytes = 24 << 10
	minThrottleBytes = 1 << 10
)

var validName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,63}$`)

// CheckSettings checks what needs neither the source nor a file.
func CheckSettings(name string, s mirrors.Settings) error {
	text, _ := json.Marshal(s) // cannot fail for strings and numbers
	switch {
	case !validName.MatchString(name):
		return refuse(kerr.InvalidRequest, "a mirror's name has 1 to 64 letters, digits, '.', '_' and '-', and begins with a letter or a digit")
	case len(s.Source) == 0:
		return refuse(kerr.InvalidRequest, "a mirror needs the address of its source")
	case len(text) > maxSettingsBytes:
		return refuse(kerr.InvalidRequest, "the filters have more than %d bytes; use patterns with *", maxSettingsBytes)
	case s.ThrottleBytes != 0 && s.ThrottleBytes < minThrottleBytes:
		return refuse(kerr.InvalidRequest, "the throttle must be at least %d bytes a second, or 0 for none", minThrottleBytes)
	}
	for _, address := range s.Source {
		host, port, _ := net.SplitHostPort(address) // both are empty after an error
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || host == "" {
			return refuse(kerr.InvalidRequest, "the source %.100q is not of the form HOST:PORT", address)
		}
	}
	return nil
}

func (e *edit) create(c *Creation, exists bool) error {
	if err := CheckSettings(c.Link.Name, c.Link.Settings); err != nil {
		return err
	}
	failback, old := len(c.Handovers) > 0, e.link
	switch {
	case exists && (old.ID == c.Link.ID || failback && e.hasTakenOver(c.Handovers[0])): // a repetition
		return nil
	case exists && !(failback && old.SourceClusterID == c.Link.SourceClusterID):
		return refuse(kerr.DuplicateResource, "the mirror %s already exists", old.Name)
	case !exists && len(e.im.Overrides(links)) >= maxLinks:
		return refuse(kerr.PolicyViolation, "a cluster can have at most %d mirrors", maxLinks)
	}
	e.link = c.Link
	e.link.Mode, e.link.CreatedMs = Running, e.nowMs
	if exists { // the link keeps its ACLs
		e.link.ID = old.ID
	}
	e.putLink()
	for _, h := range c.Handovers {
		if err := e.takeOver(h); err != nil {
			return err
		}
	}
	return nil
}

func (e *edit) setMode(m Mode) error {
	if e.link.Mode == Closed {
		return refuse(kerr.InvalidRequest, "the mirror %s is promoted, and copies nothing any more", e.link.Name)
	}
	if e.link.Mode != m {
		e.link.Mode = m
		e.putLink()
	}
	return nil
}

func (e *edit) resume(r *Resumption) error {
	for _, t := range e.link.TopicsIn(e.im, Copying) {
		for i := range int32(len(t.Local(e.im).Partitions)) {
			p := e.link.Partition(e.im, t.Name, i)
			if (p.Stop != "" || p.UnobservedMs != 0 && r.SkipDeleted) && r.Topics.Matches(t.Name) {
				p.Stop, p.MaySkip = "", r.SkipDeleted && p.Stop != ""
				if r.SkipDeleted {
					p.UnobservedMs = 0
				}
				e.add(e.link.putPartition(t.Name, i, p))
			}
		}
	}
	return e.setMode(Running)
}

// delete keeps the ACLs, quotas and group configs that the link has copied, because promoted topics rely on them.
func (e *edit) delete(d *Deletion) error {
	name := e.link.Name
	for _, t := range e.link.Topics(e.im) {
		e.add(removeAll(e.im, partitionsOf(name, t.Name))...)
		local := t.Local(e.im)
		switch {
		case local == nil || t.Phase == Promoted:
			continue
		case t.Phase == Promoting:
			return refuse(kerr.PolicyViolation, "%s is being promoted; wait until `millrace mirror status %s` shows it as promoted", t.Name, name)
		case !d.Topics:
			return refuse(kerr.PolicyViolation, "the mirror still copies topics, such as %s; keep them with `millrace mirror promote %s` "+
				"or `millrace mirror failover %[2]s`, or delete them too with --delete-topics", t.Name, name)
		}
		changes, err := e.planner.Delete(local)
		if err != nil {
			return err
		}
		e.add(changes...)
	}
	e.add(slices.Concat(removeAll(e.im, topicsOf(name)), removeAll(e.im, quotasOf(name)), removeAll(e.im, groupsOf(name)))...)
	e.add(&meta.ConfigRecord{Resource: leases, Key: name}, &meta.ConfigRecord{Resource: links, Key: name})
	return nil
}
