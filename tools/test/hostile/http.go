package hostile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"millrace/tools/web"
)

// route is a method and a path with placeholders, and the costliest query for them.
type route struct {
	method, path string
	query        url.Values
}

// costlyParameters are the values of the query parameters that have no declared maximum.
var costlyParameters = url.Values{
	"from": {"start"}, "key": {"k"}, "search": {strings.Repeat("a", 200) + "b"}, "q": {strings.Repeat("a", 200) + "b"},
	"group": {consumerGroup}, "id": {consumerGroup}, "sort": {"-size"},
}

// httpAttacks returns attacks for every route of the API and of the console.
func httpAttacks(ctx context.Context, c *cluster) (attacks []attack, err error) {
	var description strings.Builder
	err = call(ctx, c.Nodes[0].HTTP, tenant, route{method: "GET", path: "/v1/openapi.yaml"}, nil, &description)
	routes := apiRoutes(description.String())
	if err != nil || len(routes) == 0 {
		return nil, errors.Join(err, fmt.Errorf("no routes in the API's description: %.200q", description.String()))
	}
	for _, r := range web.ConsoleRoutes() {
		method, path, _ := strings.Cut(r.Pattern, " ")
		routes = append(routes, route{method, path, costlyParameters})
	}
	routes = append(routes, route{method: "GET", path: "/readyz/in-sync"}) // visits every partition
	for _, r := range routes {
		topics := []string{jobsTopic, viewTopic}
		if r.method == "GET" && strings.Contains(r.path, "record") {
			topics = append(topics, largeTopic)
		}
		if r.method == "DELETE" || strings.Contains(r.path, "delete") || !strings.Contains(r.path, "{topic}") {
			topics = []string{tenant + "-absent"}
		}
		if strings.Contains(r.path, "{topic}/dead-letters") {
			topics = append(topics, deadTopic)
		}
		for _, topic := range topics {
			filled := r
			offset := "1000"
			if topic == largeTopic {
				offset, filled.query = "0", nil // a search would hide the record
			}
			filled.path = strings.NewReplacer("{topic}", topic, "{group}", consumerGroup, "{part}", "value", "{offset}", offset, "{id}", "1", "{$}", "").Replace(r.path)
			filled.path = placeholder.ReplaceAllString(filled.path, "0")
			attacks = append(attacks, calling(filled, false))
			if r.method == "POST" && topic != viewTopic || topic == largeTopic {
				attacks = append(attacks, calling(filled, true))
			}
		}
	}
	return slices.Concat(attacks, queueAdminAttacks(), sessionAttacks(), securityAdminAttacks()), nil
}

var (
	placeholder = regexp.MustCompile(`\{\w+\}`)
	// The lines of the API's description that name a path, a method and a parameter.
	pathLine      = regexp.MustCompile(`^  (/\S+):`)
	methodLine    = regexp.MustCompile(`^    (get|put|post|patch|delete):`)
	parameterLine = regexp.MustCompile(`^        - \$ref: "#/components/parameters/(\w+)"`)
)

// apiRoutes returns the operations of an OpenAPI description, with each numeric parameter at its maximum.
func apiRoutes(description string) (routes []route) {
	var path string
	for line := range strings.Lines(description) {
		p, method, parameter := pathLine.FindStringSubmatch(line), methodLine.FindStringSubmatch(line), parameterLine.FindStringSubmatch(line)
		switch {
		case p != nil:
			path = p[1]
		case method != nil:
			routes = append(routes, route{strings.ToUpper(method[1]), path, url.Values{}})
		case parameter != nil:
			declaration := regexp.MustCompile(`(?m)^    ` + parameter[1] + `: \{name: (\w+), in: query(?:.*maximum: (\d+))?`).FindStringSubmatch(description)
			if declaration != nil && declaration[2] != "" {
				routes[len(routes)-1].query.Set(declaration[1], declaration[2])
			} else if declaration != nil && declaration[1] != "group" && costlyParameters.Has(declaration[1]) {
				routes[len(routes)-1].query.Set(declaration[1], costlyParameters.Get(declaration[1]))
			}
		}
	}
	return routes
}

// largeBody has the most records that the API accepts, each with many headers.
var largeBody = func() string {
	record := `{"value":"a","headers":[` + strings.Repeat(`{"key":""},`, 70) + `{"key":""}]}`
	return `{"records":[` + strings.Repeat(record+",", 9999) + record + `]}`
}()

// calling returns an attack that calls a route again and again. If stall is set, it never finishes the body,
// or never reads the response.
func calling(r route, stall bool) attack {
	name := "HTTP: " + r.method + " " + r.path
	if stall {
		name += ", stalled"
	}
	return attack{name: name, prepare: func() func(context.Context, *cluster, int, string) {
		return func(ctx context.Context, c *cluster, node int, user string) {
			for sends := 0; sends < maxSends && ctx.Err() == nil; sends++ {
				var body io.Reader
				response := io.Discard
				switch {
				case stall && r.method == "GET":
					response = untilDone{ctx}
				case stall:
					body = io.MultiReader(strings.NewReader(largeBody[:len(largeBody)-1]), untilDone{ctx})
				case r.method == "POST":
					body = strings.NewReader(largeBody)
				}
				_ = call(ctx, c.Nodes[node].HTTP, user, r, body, response)
			}
		}
	}}
}

// untilDone is a reader and writer that blocks until its context ends.
type untilDone struct{ ctx context.Context }

func (u untilDone) Read([]byte) (int, error) {
	<-u.ctx.Done()
	return 0, u.ctx.Err()
}

func (u untilDone) Write([]byte) (int, error) { return u.Read(nil) }

var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}

func call(ctx context.Context, addr, user string, r route, body io.Reader, response io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, r.method, "http://"+addr+r.path+"?"+r.query.Encode(), body)
	if err != nil {
		return err
	}
	req.SetBasicAuth(user, password)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if strings.HasPrefix(r.path, "/v1/") {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := httpClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(response, resp.Body)
	return err
}
