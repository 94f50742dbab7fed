package schemas

import (
	"fmt"
	"strings"

	"millrace/tools/client/registry"
	"millrace/tools/web/console/ui"
)

type managePage struct {
	Form            *ui.Form
	Levels          []string
	Soft, Permanent string // what each kind of deletion breaks
}

func manage(s subject, form *ui.Form) ui.Page {
	if !s.Level.Inherited {
		form.Values.Set("level", s.Level.Text)
	}
	soft, permanent := registry.Consequences(false), registry.Consequences(true)
	return s.page("Manage", "manage.html", form.Status(), managePage{form, registry.Compatibility.Values, strings.Join(soft, " "), permanent[len(permanent)-1]})
}

func showManage(_ call, s subject) (ui.Response, error) { return manage(s, ui.NewForm()), nil }

// setLevel sets the level of the subject in the parameter name, or else that of the registry.
func setLevel(c call) (ui.Response, error) {
	name, level := c.FormValue("name"), c.FormValue("level")
	done := ui.Redirect{URL: pageURL("manage", name), Flash: "Set the compatibility level to " + level + "."}
	if name == "" {
		done.URL = "/schemas"
	}
	if level == "" {
		done.Flash = "Reset the compatibility level."
	}
	return done, c.registry.Set(c.ctx, registry.Compatibility, name, level, false)
}

// remove deletes the version in the field version, or else all.
func remove(c call, s subject) (_ ui.Response, err error) {
	form := c.Submitted()
	var version int32
	permanent, done := form.Values.Has("permanent"), ui.Redirect{URL: "/schemas", Flash: "Deleted subject " + s.Name + "."}
	if form.Get("version") != "" {
		if version, err = s.number(c, "version", 0); err != nil {
			return nil, err
		}
		done.Flash = fmt.Sprintf("Deleted version %d of %s.", version, s.Name)
		if len(s.Versions) > 1 {
			done.URL = pageURL("subject", s.Name)
		}
	}
	if permanent && form.Get("confirm") != s.Name {
		form.Fail("confirm", "That is not the name of the subject.")
	} else if form.Refusal = c.explain(c.registry.Delete(c.ctx, s.Name, version, permanent)); form.Refusal == nil {
		return done, nil
	}
	return manage(s, form), nil
}
