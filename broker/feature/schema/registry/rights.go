package registry

import (
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/registry/catalog"
	"millrace/broker/feature/schema/schemas"
	"millrace/broker/security/auth"
)

// topicOf returns the topic whose ACLs apply to a subject. It need not exist.
func topicOf(subject string) string {
	if topic, ok := strings.CutSuffix(subject, "-key"); ok {
		return topic
	}
	return strings.TrimSuffix(subject, "-value")
}

func (r *request) mayDoAll() bool { return r.from == nil || !r.opts.Authorizer.Enabled() }

// need returns an error, and records the denial, unless the caller may do an operation on the request's subject.
func (r *request) need(op kmsg.ACLOperation) error {
	if r.subject == catalog.Global {
		return r.needOnCluster(op)
	}
	return r.needOn(r.subject, op)
}

func (r *request) needOn(subject string, op kmsg.ACLOperation) error {
	if op == unchecked || r.mayDoAll() || r.opts.Authorizer.Allowed(r.from.client(), op, kmsg.ACLResourceTypeTopic, topicOf(subject)) {
		return nil
	}
	return refuse(schemas.Forbidden, "User is denied operation %s on subject %.200q, which follows the ACLs of the topic %.200q", op, subject, topicOf(subject))
}

func (r *request) needOnCluster(op kmsg.ACLOperation) error {
	if op == unchecked || r.mayDoAll() || r.opts.Authorizer.Allowed(r.from.client(), op, kmsg.ACLResourceTypeCluster, auth.ClusterName) {
		return nil
	}
	return refuse(schemas.Forbidden, "User is denied operation %s on the cluster", op)
}

// maySee reports whether the caller may describe a subject. It records no denial.
func (r *request) maySee(subject string) bool { return r.mayDescribeTopic(topicOf(subject)) }

func (r *request) mayDescribeTopic(topic string) bool {
	return r.mayDoAll() || r.opts.Authorizer.Permits(r.from.client(), describe, kmsg.ACLResourceTypeTopic, topic)
}

// mayDecode is maySee, or reports that the caller may describe a view of the subject's topic.
func (r *request) mayDecode(subject string) bool {
	return r.maySee(subject) || slices.ContainsFunc(r.viewsOf(topicOf(subject)), r.mayDescribeTopic)
}

// viewIndex lists the views of each topic.
type viewIndex struct {
	at       time.Time
	bySource map[string][]string
}

// viewsOf may lack the views of the last second, because it takes long to go through all topics.
func (s *Service) viewsOf(topic string) []string {
	im, x := s.opts.Image(), s.views.Load()
	if x == nil || time.Since(x.at) > time.Second {
		x = &viewIndex{time.Now(), map[string][]string{}}
		for _, t := range im.Views() {
			x.bySource[t.Config.ViewSource] = append(x.bySource[t.Config.ViewSource], t.Name)
		}
		s.views.Store(x)
	}
	return slices.DeleteFunc(slices.Clone(x.bySource[topic]), func(view string) bool {
		t := im.Topic(view)
		return t == nil || t.Config.ViewSource != topic
	})
}

// versionNames yields versions, the deleted ones included, and ends with the first error.
type versionNames = iter.Seq2[catalog.Name, error]

// relations is what authorize needs to know of a registry, whether that is built in or external.
type relations interface {
	uses(schema.ID) versionNames
	referrers(catalog.Name) versionNames
}

// authorize returns an error unless the caller may read each schema that the path or the body names. Together with the right of the
// route, and with maySee for the items of lists, it decides all reads.
func (r *request) authorize(in relations) error {
	if r.mayDoAll() {
		return nil
	}
	if r.id != "" {
		return r.needSchema(in)
	}
	var named []catalog.Name
	if r.subject != catalog.Global {
		n, _ := r.versionName() // without a valid number, only the rights on the subject count
		named = append(named, catalog.Name{Subject: r.subject, Number: n.Number})
	}
	if r.posted != nil {
		for _, ref := range r.posted.References {
			named = append(named, catalog.Name{Subject: ref.Subject, Number: ref.Version})
		}
	}
	for _, n := range named {
		if err := r.needVersion(in, n); err != nil {
			return err
		}
	}
	return nil
}

// maxVisited bounds the search for a schema that lets the caller read another.
const maxVisited = 10_000

// mayRead reports whether the caller may decode records with one of some versions, or with a schema that refers to one of them.
// Otherwise it returns the versions that it has tried.
func (r *request) mayRead(in relations, versions versionNames) (allowed bool, tried []catalog.Name, _ error) {
	seen := map[catalog.Name]bool{}
	for i := 0; ; i++ {
		for n, err := range versions {
			if err != nil || !seen[n] && r.mayDecode(n.Subject) {
				return err == nil, nil, err
			}
			if !seen[n] && len(seen) < maxVisited {
				seen[n], tried = true, append(tried, n)
			}
		}
		if i == len(tried) || i > 0 && len(seen) == maxVisited {
			return false, tried, nil
		}
		versions = in.referrers(tried[i])
	}
}

// needVersion returns an error unless mayRead allows a version, which need not exist.
func (r *request) needVersion(in relations, n catalog.Name) error {
	qualified := catalog.InOtherContext(n.Subject) || strings.HasPrefix(n.Subject, anyContext)
	if r.external != nil && (qualified || strings.Trim(n.Subject, ".") == "") { // it may take such a name for another subject
		return refuse(schemas.InvalidSubject, "The subject %.200q is not valid", n.Subject)
	}
	if allowed, _, err := r.mayRead(in, func(yield func(catalog.Name, error) bool) { yield(n, nil) }); allowed || err != nil {
		return err
	}
	return r.needOn(n.Subject, describe)
}

// needSchema returns an error unless mayRead allows one of the versions with the schema in the path.
func (r *request) needSchema(in relations) error {
	id, valid := r.schemaID()
	if !valid {
		return refuse(schemas.SchemaNotFound, "Schema %.40s not found", r.id)
	}
	allowed, tried, err := r.mayRead(in, in.uses(id))
	if allowed || err != nil {
		return err
	}
	if len(tried) > 0 {
		_ = r.needOn(tried[0].Subject, describe) // records the denial; the caller must not learn the subject
	}
	return refuse(schemas.Forbidden, "User is denied access to schema %.40s, which needs Describe on the topic of one of its subjects", r.id)
}

func (r *request) authorizeByCatalog() (err error) {
	check := func() (any, error) {
		return read(r.term, func(c *catalog.Catalog) (any, error) { return nil, r.authorize(catalogRelations{r, c}) })
	}
	if r.posted != nil && len(r.posted.References) > 0 { // each may need a search
		_, err = inSlot(r, check)
	} else {
		_, err = check()
	}
	return err
}

type catalogRelations struct {
	*request
	*catalog.Catalog
}

func (c catalogRelations) uses(id schema.ID) versionNames {
	if s := c.Schema(id); s != nil {
		return namesOf(c.Uses(s))
	}
	return func(yield func(catalog.Name, error) bool) { yield(catalog.Name{}, c.schemaNotFound(c.HighestID())) }
}

func (c catalogRelations) referrers(n catalog.Name) versionNames { return namesOf(c.Referrers(n)) }

func namesOf(versions iter.Seq[*catalog.Version]) versionNames {
	return func(yield func(catalog.Name, error) bool) {
		versions(func(v *catalog.Version) bool { return yield(v.Name, nil) })
	}
}
