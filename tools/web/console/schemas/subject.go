package schemas

import (
	"cmp"
	"slices"
	"strconv"

	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/client/registry"
	"millrace/tools/web/console/ui"
)

// subject is what every page of a subject shows.
type subject struct {
	Name        string
	Versions    []int32 // ascending, with the soft-deleted ones; never empty
	Live        []int32 // those that are not deleted
	Level, Mode registry.Value
	Topic       string // empty unless it exists
}

func (c call) subject() (s subject, err error) {
	if s.Name = c.FormValue("name"); s.Name == "" {
		return s, ui.Invalid("The request names no subject.")
	}
	s.Versions, err = c.registry.Versions(c.ctx, s.Name, true)
	if err == nil && len(s.Versions) == 0 || registry.Refused(err, schemas.SubjectNotFound) {
		return s, ui.NotFound("Subject not found", "There is no subject “"+s.Name+"”. It may have been deleted.")
	} else if err != nil {
		return s, err
	}
	if s.Live, err = c.registry.Versions(c.ctx, s.Name, false); err != nil && !registry.Refused(err, schemas.SubjectNotFound) {
		return s, err
	}
	// The pages are useful without the settings and the topic.
	s.Level, _ = c.registry.Get(c.ctx, registry.Compatibility, s.Name)
	s.Mode, _ = c.registry.Get(c.ctx, registry.Mode, s.Name)
	if topic := registry.TopicOf(s.Name); topic != "" && c.hasTopic(topic) {
		s.Topic = topic
	}
	return s, nil
}

func (c call) hasTopic(name string) bool {
	_, err := admin.FindTopic(c.ctx, admin.Seed(c.Client()), name)
	return err == nil
}

// ofSubject calls handle with the existing subject that the request names.
func ofSubject(handle func(call, subject) (ui.Response, error)) func(*ui.Request) (ui.Response, error) {
	return withRegistry(func(c call) (ui.Response, error) {
		s, err := c.subject()
		if err != nil {
			return nil, err
		}
		return handle(c, s)
	})
}

// Newest returns the latest version that is not deleted, or else the last one.
func (s subject) Newest() int32 {
	if len(s.Live) > 0 {
		return s.Live[len(s.Live)-1]
	}
	return s.Versions[len(s.Versions)-1]
}

func (s subject) isDeleted(version int32) bool {
	_, live := slices.BinarySearch(s.Live, version)
	return !live
}

// previous returns the version before one that exists, or that one if it is the first.
func (s subject) previous(version int32) int32 {
	return s.Versions[max(slices.Index(s.Versions, version)-1, 0)]
}

// number returns the existing version in a parameter.
func (s subject) number(c call, parameter string, fallback int32) (int32, error) {
	text := cmp.Or(c.FormValue(parameter), strconv.Itoa(int(fallback)))
	if n, err := strconv.ParseInt(text, 10, 32); err == nil && slices.Contains(s.Versions, int32(n)) {
		return int32(n), nil
	}
	return 0, ui.NotFound("Version not found", "Subject “"+s.Name+"” has no version "+text+". It may have been deleted.")
}

func (s subject) version(c call, parameter string, fallback int32) (v schemas.Version, err error) {
	n, err := s.number(c, parameter, fallback)
	if err == nil {
		v, err = c.registry.Version(c.ctx, s.Name, n)
	}
	v.Deleted = s.isDeleted(n)
	return v, err
}

// Options returns the versions for a select, the newest first.
func (s subject) Options() (options []string) {
	for _, n := range slices.Backward(s.Versions) {
		option := strconv.Itoa(int(n)) + "=Version " + strconv.Itoa(int(n))
		if s.isDeleted(n) {
			option += " (deleted)"
		}
		options = append(options, option)
	}
	return options
}

// Tabs returns the subject's pages.
func (s subject) Tabs() []ui.Link {
	return []ui.Link{
		{Label: "Schema", URL: pageURL("subject", s.Name)},
		{Label: "Compare", URL: pageURL("compare", s.Name)},
		{Label: "New version", URL: pageURL("register", s.Name)},
		{Label: "Manage", URL: pageURL("manage", s.Name)},
	}
}

// tab is the dot of a subject's page.
type tab struct {
	Subject *subject // nil in the form for a new subject
	Label   string
	Data    any
}

func (s subject) page(label, view string, status int, data any) ui.Page {
	return ui.Page{Title: display.Visible(s.Name) + " · " + label, Breadcrumbs: breadcrumbs, View: views.View(view), Status: status, Data: tab{&s, label, data}}
}
