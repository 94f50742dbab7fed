package schemas

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"time"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
	"millrace/tools/web/console/ui"
)

//go:embed templates
var templates embed.FS

var views = ui.NewViews(templates, template.FuncMap{
	"at":         time.UnixMilli,
	"language":   func(t schema.Type) string { return languages[t] },
	"subjectURL": func(name string) string { return pageURL("subject", name) },
	"versionURL": versionURL,
})

var languages = map[schema.Type]string{schema.Avro: "Avro", schema.Protobuf: "Protobuf", schema.JSON: "JSON Schema"}

// Routes returns the section's routes.
func Routes() []ui.Route {
	return []ui.Route{
		{Pattern: "GET /schemas", Handle: withRegistry(list)},
		{Pattern: "GET /schemas/id/{id}", Handle: withRegistry(showID)},
		{Pattern: "GET /schemas/subject", Handle: ofSubject(showVersion)},
		{Pattern: "GET /schemas/compare", Handle: ofSubject(compare)},
		{Pattern: "GET /schemas/register", Handle: withRegistry(showRegister)},
		{Pattern: "POST /schemas/register", Handle: withRegistry(register)},
		{Pattern: "GET /schemas/manage", Handle: ofSubject(showManage)},
		{Pattern: "POST /schemas/compatibility", Handle: withRegistry(setLevel)},
		{Pattern: "POST /schemas/delete", Handle: ofSubject(remove)},
	}
}

var breadcrumbs = []ui.Link{{Label: "Schemas", URL: "/schemas"}}

func pageURL(page, subject string) string {
	return "/schemas/" + page + "?name=" + url.QueryEscape(subject)
}

func versionURL(subject string, version int32) string {
	return fmt.Sprint(pageURL("subject", subject), "&version=", version)
}

// callTimeout bounds all requests for one page. It outlasts the election of the registry's leader.
const callTimeout = 15 * time.Second

// call is a request with its way to the registry.
type call struct {
	*ui.Request
	ctx      context.Context
	registry registry.Client
}

func withRegistry(handle func(call) (ui.Response, error)) func(*ui.Request) (ui.Response, error) {
	return func(r *ui.Request) (ui.Response, error) {
		c := call{r, r.Within(callTimeout), registry.Client{Transport: registry.OverKafka(r.Client())}}
		response, err := handle(c)
		if registry.Refused(err, schemas.Disabled) && r.Method == http.MethodGet {
			return ui.Page{Title: "Schemas", View: views.View("disabled.html"), Data: ui.Sentence(err)}, nil
		} else if err != nil {
			return nil, c.explain(err)
		}
		return response, nil
	}
}

// explain is Request.Explain with the refusals of the registry.
func (c call) explain(err error) *ui.Problem {
	refusal, ok := errors.AsType[*schemas.Error](err)
	if !ok {
		return c.Explain(err)
	}
	p := &ui.Problem{Status: http.StatusUnprocessableEntity, Title: "The registry refused the request", Text: ui.Sentence(err)}
	switch status := refusal.Status(); {
	case status == http.StatusNotFound:
		p.Status, p.Title = status, "Not found"
	case status == http.StatusForbidden:
		p.Status, p.Title = status, "Permission denied"
	case status >= http.StatusInternalServerError:
		p.Status, p.Title = http.StatusServiceUnavailable, "The registry is not available"
	}
	return p
}
