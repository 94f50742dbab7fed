package queues

import (
	"errors"
	"strings"

	"millrace/tools/client/admin"
	"millrace/tools/client/display"
	"millrace/tools/client/queues"
	"millrace/tools/web/console/configs"
	"millrace/tools/web/console/ui"
)

// settingsForm is the dot of the fields of a queue's settings.
type settingsForm struct {
	*ui.Form
	IsNew bool
	// OfferAdopt means that the name is in use, and that the queue could take over what has it.
	OfferAdopt bool
}

// Setting returns one field.
func (f settingsForm) Setting(name string) formField {
	field := queues.FieldNamed(name)
	return formField{f.Form, name, field.Label, ui.Sentence(errors.New(field.Help))}
}

type formField struct {
	Form              *ui.Form
	Name, Label, Hint string
}

// formText returns a setting as its field shows it.
func formText(f queues.Field, s queues.Settings) string {
	if text := f.Text(s); text != f.Text(queues.Settings{}) {
		return text
	}
	return ""
}

// shownPrefix begins the name of a hidden field with the value that the form had at first. Only the fields that the user has
// edited are applied, so a form that has been open for long does not undo the changes of others.
const shownPrefix = "shown-"

func formOf(s queues.Settings) *ui.Form {
	form := ui.NewForm()
	for _, f := range queues.Fields {
		form.Values.Set(f.Name, formText(f, s))
		form.Values.Set(shownPrefix+f.Name, formText(f, s))
	}
	return form
}

var errInvalidForm = errors.New("a field is invalid")

// readForm changes s by the fields that the user has edited.
func readForm(form *ui.Form, s *queues.Settings) error {
	for _, f := range queues.Fields {
		text, shown := form.Get(f.Name), form.Get(shownPrefix+f.Name)
		if text == shown || f.Unit == queues.UnitSwitch && text != "" && shown != "" {
			continue
		}
		if err := f.Set(s, text); err != nil {
			form.Fail(f.Name, ui.Sentence(err))
		}
	}
	if !form.Valid() {
		return errInvalidForm
	}
	return nil
}

// showError puts an error below its field if it has one, and otherwise above the form.
func showError(r *ui.Request, form *ui.Form, err error) {
	refusal, ok := errors.AsType[*queues.Refusal](err)
	switch {
	case err == errInvalidForm, err == configs.ErrFilterObjected:
	case ok && refusal.Setting != "" && refusal.Setting != "ordered" && refusal.Command == "": // a checkbox has no room for a message
		form.Fail(refusal.Setting, ui.Sentence(&queues.Refusal{Reason: refusal.Reason, Advice: refusal.Advice}))
	default:
		form.Refusal = explain(r, err)
	}
}

// approveFilter also sets the text to append to the message about the success.
func approveFilter(form *ui.Form, note *string) queues.FilterApproval {
	return func(r queues.FilterReview) error {
		*note = strings.TrimRight(" "+r.Note(), " ")
		return configs.ApproveFilter(form, "filter")(r)
	}
}

func createPage(form settingsForm) ui.Page {
	form.IsNew = true
	return ui.Page{Title: "Create a queue", Breadcrumbs: breadcrumbs, View: views.View("create.html"), Data: form, Status: form.Status()}
}

func showCreate(*ui.Request) (ui.Response, error) {
	return createPage(settingsForm{Form: formOf(queues.DefaultSettings())}), nil
}

func create(r *ui.Request) (ui.Response, error) {
	form := r.Submitted()
	name, settings, adopt := strings.TrimSpace(form.Get("name")), queues.DefaultSettings(), form.Get("adopt") != ""
	if name == "" {
		form.Fail("name", "Enter a name.")
	}
	if readForm(form, &settings) != nil {
		return createPage(settingsForm{Form: form, OfferAdopt: adopt}), nil
	}
	var note string
	o := queues.CreateOptions{Adopt: adopt, Approve: approveFilter(form, &note)}
	result, err := queues.Create(r.Within(changeTimeout), r.Client(), name, settings, o)
	if err != nil {
		showError(r, form, err)
		refusal, ok := errors.AsType[*queues.Refusal](err)
		return createPage(settingsForm{Form: form, OfferAdopt: adopt || ok && refusal.Code == queues.NotAdopted}), nil
	}
	flash := "Created queue " + name + "."
	if result == queues.Unchanged {
		flash = "Queue " + name + " already exists with these settings."
	}
	return ui.Redirect{URL: "/queues/" + name, Flash: flash + note}, nil
}

func settingsPage(q queue, form *ui.Form) ui.Page {
	return q.page("Settings", "settings.html", form.Status(), settingsForm{Form: form})
}

func showSettings(_ *ui.Request, q queue) (ui.Response, error) {
	return settingsPage(q, formOf(q.Settings)), nil
}

func alter(r *ui.Request, q queue) (ui.Response, error) {
	return submitSettings(r, q, r.Submitted())
}

// repair shows the settings if it needs a confirmation. Their form then repeats the request.
func repair(r *ui.Request, q queue) (ui.Response, error) {
	form := formOf(q.Settings)
	form.Values.Set("repair", "on")
	return submitSettings(r, q, form)
}

func submitSettings(r *ui.Request, q queue, form *ui.Form) (ui.Response, error) {
	var filterNote, lossNote string
	o := queues.AlterOptions{Repair: form.Get("repair") != "", Approve: approveFilter(form, &filterNote)}
	o.Review = func(all ...admin.Alteration) (err error) {
		lossNote, err = configs.ApproveLosses(q.ctx, r.Client(), r.Manage(), form, all...)
		return err
	}
	result, err := queues.Alter(q.ctx, r.Client(), q.Name, func(s *queues.Settings) error { return readForm(form, s) }, o)
	if err != nil {
		showError(r, form, err)
		return settingsPage(q, form), nil
	}
	if o.Repair {
		return ui.Redirect{URL: q.URL(), Flash: "Repaired queue " + q.Name + "." + filterNote + lossNote}, nil
	}
	return ui.Redirect{URL: q.URL() + "/settings", Flash: "Changed " + display.Plural(len(result.Changes), "setting") + "." + filterNote + lossNote}, nil
}
