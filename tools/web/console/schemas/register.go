package schemas

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
	"millrace/tools/web/console/ui"
)

type registerPage struct {
	Form    *ui.Form
	Verdict *schemas.Verdict // nil until the schema is checked
}

// showRegister shows the form for a new subject, or with the newest version of the one in the parameter name.
func showRegister(c call) (ui.Response, error) {
	if c.FormValue("name") == "" {
		_, err := c.registry.Get(c.ctx, registry.Compatibility, "")
		if registry.Refused(err, schemas.Disabled) {
			return nil, err
		}
		return registerPage{Form: ui.NewForm()}.show(c)
	}
	s, err := c.subject()
	if err != nil {
		return nil, err
	}
	v, err := s.version(c, "version", s.Newest())
	if err != nil {
		return nil, err
	}
	var references []string
	for _, r := range v.References {
		references = append(references, registry.FormatReference(r))
	}
	form := ui.NewForm("type", string(v.Language()), "schema", registry.Pretty(v.Definition, schema.MaxBytes), "references", strings.Join(references, "\n"))
	return s.page("New version", "register.html", 0, registerPage{Form: form}), nil
}

func (p registerPage) show(c call) (ui.Response, error) {
	status := p.Form.Status()
	if p.Verdict != nil && !p.Verdict.Compatible {
		status = http.StatusConflict
	}
	if c.FormValue("name") == "" {
		return ui.Page{Title: "New subject", Breadcrumbs: breadcrumbs, View: views.View("register.html"), Status: status, Data: tab{Data: p}}, nil
	}
	s, err := c.subject()
	if err != nil { // the form must not be lost
		s = subject{Name: c.FormValue("name")}
	}
	return s.page("New version", "register.html", status, p), nil
}

// register only tests the schema if the form has the field check. The field subject names a new subject.
func register(c call) (_ ui.Response, err error) {
	form := c.Submitted()
	p, name := registerPage{Form: form}, cmp.Or(form.Get("name"), strings.TrimSpace(form.Get("subject")))
	if name == "" {
		form.Fail("subject", "Enter a name, such as orders-value.")
	}
	d, normalize := definitionOf(c, form), form.Values.Has("normalize")
	switch {
	case !form.Valid():
	case form.Values.Has("check"):
		var verdict schemas.Verdict
		if verdict, err = c.registry.Check(c.ctx, name, d, normalize); err == nil {
			p.Verdict = &verdict
		}
	default:
		var done ui.Redirect
		if done, err = add(c, name, d, normalize); err == nil {
			return done, nil
		}
	}
	if reasons, ok := errors.AsType[registry.Incompatible](err); ok {
		p.Verdict = &schemas.Verdict{Messages: reasons}
	} else if registry.Refused(err, schemas.InvalidSchema, schemas.SchemaTooLarge) {
		form.Fail("schema", ui.Sentence(err))
	} else {
		form.Refusal = c.explain(err)
	}
	return p.show(c)
}

func add(c call, name string, d schema.Definition, normalize bool) (ui.Redirect, error) {
	v, isNew, err := c.registry.Register(c.ctx, name, d, normalize)
	done := ui.Redirect{URL: versionURL(name, v.Version), Flash: fmt.Sprintf("Registered version %d, with the ID %d.", v.Version, v.ID)}
	if !isNew {
		done.Flash = fmt.Sprintf("Version %d has this schema already. Nothing was changed.", v.Version)
	}
	return done, err
}

// definitionOf returns the schema of a form, unless it fails a field.
func definitionOf(c call, form *ui.Form) schema.Definition {
	d := schema.Definition{Type: schema.Type(form.Get("type")), Text: strings.ReplaceAll(form.Get("schema"), "\r\n", "\n")}
	if strings.TrimSpace(d.Text) == "" {
		form.Fail("schema", "Enter a schema.")
	}
	var err error
	if d.References, err = registry.ParseReferences(form.Lines("references")); err == nil {
		err = c.registry.PinReferences(c.ctx, d.References)
	}
	if err != nil {
		form.Fail("references", ui.Sentence(err))
	}
	return d
}
