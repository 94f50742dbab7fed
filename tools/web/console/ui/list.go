package ui

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// PageRows is the number of rows on one page of a table.
const PageRows = 50

// List is the state of a table's search and paging, which are the query parameters q and page.
type List struct {
	Query       string
	Total       int // rows before the search
	Matches     int
	First, Last int // the rows on this page, counted from 1
	Path        string
	Kept        url.Values // the other query parameters

	page int
}

// Paginate returns the rows that the request asks for. A row matches if its text has every word of the search, in any
// case. Callers look up the expensive columns afterwards, for these rows only.
func Paginate[Row any](r *Request, rows []Row, text func(Row) string) ([]Row, List) {
	query := r.URL.Query()
	l := List{Query: query.Get("q"), Total: len(rows), Path: r.URL.EscapedPath(), Kept: query}
	l.page, _ = strconv.Atoi(query.Get("page"))
	query.Del("q")
	query.Del("page")
	if words := strings.Fields(strings.ToLower(l.Query)); len(words) > 0 {
		var matches []Row
		for _, row := range rows {
			if containsAll(strings.ToLower(text(row)), words) {
				matches = append(matches, row)
			}
		}
		rows = matches
	}
	l.Matches = len(rows)
	l.page = max(1, min(l.page, (l.Matches+PageRows-1)/PageRows))
	l.First, l.Last = (l.page-1)*PageRows+1, min(l.page*PageRows, l.Matches)
	return rows[l.First-1 : l.Last], l
}

func containsAll(text string, words []string) bool {
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}

// Previous returns the URL of the previous page, or "" on the first.
func (l List) Previous() string {
	if l.page <= 1 {
		return ""
	}
	return l.url(l.page - 1)
}

// Next returns the URL of the next page, or "" on the last.
func (l List) Next() string {
	if l.Last >= l.Matches {
		return ""
	}
	return l.url(l.page + 1)
}

func (l List) url(page int) string {
	query := maps.Clone(l.Kept)
	query.Set("page", strconv.Itoa(page))
	if l.Query != "" {
		query.Set("q", l.Query)
	}
	return l.Path + "?" + query.Encode()
}
