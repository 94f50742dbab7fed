package ui

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// Form is what a user has entered, and what is wrong with it.
type Form struct {
	Values url.Values
	Errors map[string]string // by field name
	// Refusal is why the cluster has refused the form as a whole.
	Refusal *Problem
}

// NewForm returns a form with default values, given as pairs of a name and a value.
func NewForm(pairs ...string) *Form {
	f := &Form{Values: url.Values{}, Errors: map[string]string{}}
	for i := 0; i+1 < len(pairs); i += 2 {
		f.Values.Set(pairs[i], pairs[i+1])
	}
	return f
}

// Submitted returns the fields of the request's query and body.
func (r *Request) Submitted() *Form { return &Form{Values: r.Form, Errors: map[string]string{}} }

// Get returns a field as it was entered.
func (f *Form) Get(name string) string { return f.Values.Get(name) }

// Lines returns the lines of a text area that are not blank.
func (f *Form) Lines(name string) (all []string) {
	for line := range strings.Lines(f.Get(name)) {
		if line = strings.TrimSpace(line); line != "" {
			all = append(all, line)
		}
	}
	return all
}

// Fail records a message to show below a field.
func (f *Form) Fail(name, message string) { f.Errors[name] = message }

// Valid reports whether no field has failed.
func (f *Form) Valid() bool { return len(f.Errors) == 0 }

// Status returns the status of the page that shows the form.
func (f *Form) Status() int {
	switch {
	case f.Refusal != nil:
		return f.Refusal.Status
	case !f.Valid():
		return http.StatusUnprocessableEntity
	}
	return http.StatusOK
}

type option struct{ Value, Label string }

func options(args []any) (all []option) {
	for _, arg := range args {
		texts, ok := arg.([]string)
		if !ok {
			texts = []string{fmt.Sprint(arg)}
		}
		for _, text := range texts {
			value, label, labelled := strings.Cut(text, "=")
			if !labelled {
				label = value
			}
			all = append(all, option{value, label})
		}
	}
	return all
}
