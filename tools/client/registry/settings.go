package registry

import (
	"cmp"
	"context"
	"net/http"
	"net/url"

	"millrace/broker/feature/schema/schemas"
)

// Setting is a value that the registry has, and that a subject can override.
type Setting struct {
	Name   string // also its field in requests
	Noun   string
	Values []string
	path   string
}

// The settings.
var (
	Compatibility = Setting{"compatibility", "compatibility level", []string{
		"BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE",
	}, "/config"}
	Mode = Setting{"mode", "mode", []string{"READWRITE", "READONLY", "IMPORT"}, "/mode"}
)

func (s Setting) pathOf(subject string) string {
	if subject == "" {
		return s.path
	}
	return s.path + "/" + url.PathEscape(subject)
}

// Value is the value of a Setting.
type Value struct {
	Text      string
	Inherited bool // the subject has none of its own
	HasOthers bool // it comes with further settings, such as default rules
}

// Get returns the value that applies to a subject, or that of the registry if subject is empty.
func (c Client) Get(ctx context.Context, s Setting, subject string) (Value, error) {
	a, err := get[map[string]any](ctx, c, s.pathOf(subject))
	text := func() string {
		level, _ := a["compatibilityLevel"].(string)
		mode, _ := a["mode"].(string)
		return cmp.Or(level, mode)
	}
	missing := err == nil && text() == "" || Refused(err, schemas.NoSubjectConfig, schemas.NoSubjectMode, schemas.SubjectNotFound)
	inherited, hasOthers := subject != "" && missing, len(a) > 1
	if inherited { // a user may have rights only on the subject
		a, err = get[map[string]any](ctx, c, s.pathOf(subject)+"?defaultToGlobal=true")
	}
	return Value{text(), inherited, hasOthers}, err
}

// Set changes a setting of a subject, or of the registry if subject is empty. The empty value removes it. force allows the mode IMPORT
// although there are schemas.
func (c Client) Set(ctx context.Context, s Setting, subject, value string, force bool) error {
	target := s.pathOf(subject)
	if value == "" && subject == "" && s.Name == Mode.Name { // the API cannot remove that
		value = "READWRITE"
	}
	if value == "" {
		if err := c.Call(ctx, http.MethodDelete, target, nil, new(any)); !Refused(err, schemas.NoSubjectConfig, schemas.NoSubjectMode, schemas.SubjectNotFound) {
			return err
		}
		return nil
	}
	if force {
		target += "?force=true"
	}
	return c.Call(ctx, http.MethodPut, target, map[string]string{s.Name: value}, new(any))
}
