package queues

import (
	"strings"

	"millrace/tools/client/queues"
	"millrace/tools/web/console/ui"
)

func managePage(q queue, form *ui.Form) ui.Page {
	return q.page("Manage", "manage.html", form.Status(), form)
}

func showManage(_ *ui.Request, q queue) (ui.Response, error) { return managePage(q, ui.NewForm()), nil }

func purge(r *ui.Request, q queue) (ui.Response, error) {
	form := r.Submitted()
	plan, err := queues.PlanPurge(q.ctx, r.Client(), q.Name, form.Get("dead_letters") != "")
	if err == nil {
		err = plan.Apply(q.ctx, r.Client())
	}
	if err != nil {
		form.Refusal = explain(r, err)
		return managePage(q, form), nil
	}
	return ui.Redirect{URL: q.URL(), Flash: "Dropped " + plan.String() + "."}, nil
}

func remove(r *ui.Request, q queue) (ui.Response, error) {
	form := r.Submitted()
	if form.Get("confirm") != q.Name {
		form.Fail("confirm", "This is not the name of the queue.")
		return managePage(q, form), nil
	}
	d, err := queues.Delete(q.ctx, r.Client(), q.Name, nil)
	if err != nil {
		form.Refusal = explain(r, err)
		return managePage(q, form), nil
	}
	return ui.Redirect{URL: "/queues", Flash: strings.Join(append([]string{"Deleted queue " + q.Name + "."}, d.Kept...), " ")}, nil
}
