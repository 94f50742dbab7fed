package topics

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

type manageData struct {
	Form     *ui.Form
	Contents contents
	// LetterUsers are the groups whose dead-letter topic this is, as far as the user may see them.
	LetterUsers []string
}

func showManage(r *ui.Request, t topic) (ui.Response, error) {
	return managePage(r, t, ui.NewForm()), nil
}

func managePage(r *ui.Request, t topic, form *ui.Form) ui.Page {
	if !form.Values.Has("partitions") {
		form.Values.Set("partitions", strconv.Itoa(len(t.Partitions)))
	}
	data := manageData{Form: form}
	if t.EmptyRefusal() == nil {
		data.Contents = readContents(r, t)
	}
	if t.DeadLetters {
		users, _ := queues.LetterUsers(r.Briefly(), r.Client()) // the page also warns without their names
		data.LetterUsers = slices.Sorted(slices.Values(users[t.Name]))
	}
	return t.page("Manage", "manage.html", form.Status(), data)
}

// addPartitions takes the new total, so that a form that is sent twice adds only once.
func addPartitions(r *ui.Request, t topic) (ui.Response, error) {
	form := r.Submitted()
	total := positive(form, "partitions", 31, 0)
	if total <= len(t.Partitions) {
		form.Fail("partitions", fmt.Sprintf("Enter a number above %d.", len(t.Partitions)))
		return managePage(r, t, form), nil
	}
	err := queues.GrowTopic(r.Context(), r.Client(), t.Name, total, false)
	if _, isQueue := errors.AsType[*queues.Refusal](err); isQueue {
		form.Fail("partitions", "This topic is a queue. Add partitions in its settings, under Queues.")
		return managePage(r, t, form), nil
	}
	if form.Refusal = r.Explain(err); form.Refusal != nil {
		return managePage(r, t, form), nil
	}
	return ui.Redirect{URL: t.URL() + "/partitions", Flash: fmt.Sprintf("Topic %s now has %d partitions.", t.Name, total)}, nil
}

func deleteTopic(r *ui.Request, t topic) (ui.Response, error) {
	form := r.Submitted()
	if t.Internal {
		return nil, ui.Invalid("Topic " + t.Name + " is internal, and the brokers need it.")
	}
	if form.Get("confirm") != t.Name {
		form.Fail("confirm", "This is not the name of the topic.")
		return managePage(r, t, form), nil
	}
	if form.Refusal = r.Explain(r.Manage().DeleteTopics(r.Context(), t.Name)); form.Refusal != nil {
		return managePage(r, t, form), nil
	}
	return ui.Redirect{URL: "/topics", Flash: "Deleted topic " + t.Name + "."}, nil
}
