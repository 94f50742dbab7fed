package ui

import (
	"net/url"
	"time"
)

// Period is how far the plots of a page go back. It is the query parameter period.
type Period struct {
	Name         string
	Length, Step time.Duration

	page *url.URL
}

// periods gives each plot a few hundred points. The last is the default.
var periods = []Period{
	{Name: "5m", Length: 5 * time.Minute, Step: 2 * time.Second},
	{Name: "15m", Length: 15 * time.Minute, Step: 4 * time.Second},
	{Name: "1h", Length: time.Hour, Step: 10 * time.Second},
}

// Period returns the period that the request asks for.
func (r *Request) Period() (p Period) {
	for _, p = range periods {
		if p.Name == r.URL.Query().Get("period") {
			break
		}
	}
	p.page = r.URL
	return p
}

// Choices returns a link to the same page for each period.
func (p Period) Choices() (links []Link) {
	query := p.page.Query()
	for _, choice := range periods {
		query.Set("period", choice.Name)
		links = append(links, Link{Label: choice.Name, URL: p.page.EscapedPath() + "?" + query.Encode()})
	}
	return links
}
