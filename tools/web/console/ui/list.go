package ui

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// PageRows is the number of rows on one page of a table.
const PageRows = 50

// The bounds of a sort by a loaded column.
const (
	loadRows    = 500              // in one call of Load
	loadTimeout = 10 * time.Second // after which Load is not called again
	maxLiveRows = 4 * PageRows     // that a page may load every few seconds
)

// Table says how rows are searched, sorted and divided into pages. The state is in the query parameters q, sort and page.
type Table[Row any] struct {
	// Name is set if a page has several tables. The parameters are then NAME-sort and NAME-page.
	Name string
	// Text is what a search looks in. A row matches if its text has every word, in any case. Without Text there is no search.
	Text    func(Row) string
	Columns Columns[Row]
	// Order is the default of the parameter sort: the name of a column, after a minus sign for descending order. Rows that are equal,
	// and all rows if there is no order, stay as they are given.
	Order string
	// Load fills in the Loaded columns, which take requests to the brokers. It gets only the rows of the page, unless the table is
	// sorted by such a column. Then it gets all matches in several calls, so what it keeps for a row must be small.
	Load     func([]Row)
	Loaded   Columns[Row]
	PageRows int // the constant PageRows if zero
}

// List is the state of a table's search, order and paging.
type List struct {
	Query       string
	Total       int // rows before the search
	Matches     int
	First, Last int // the rows on this page, counted from 1
	Unloaded    int // the matches that are not sorted, because there was no time to load them
	Path        string
	Kept        url.Values // the query parameters, without the search and the page

	prefix  string // of the parameters
	columns []string
	order   order
	page    int
	costly  bool
}

// Page returns the rows that the request asks for. It does not change its argument.
func (t Table[Row]) Page(r *Request, rows []Row) ([]Row, List) {
	l := t.newList(r, len(rows))
	rows = slices.Clone(rows)
	if words := strings.Fields(strings.ToLower(l.Query)); len(words) > 0 {
		rows = slices.DeleteFunc(rows, func(row Row) bool { return !containsAll(strings.ToLower(t.Text(row)), words) })
	}
	l.Matches = len(rows)
	loaded := 0 // the first rows
	if key := t.Loaded[l.order.column]; key != nil {
		loaded = t.loadAll(r, rows)
		sortRows(rows[:loaded], key, l.order.descending)
		l.Unloaded, l.costly = len(rows)-loaded, l.Total > maxLiveRows
	} else if key := t.Columns[l.order.column]; key != nil {
		sortRows(rows, key, l.order.descending)
	}
	size := cmp.Or(t.PageRows, PageRows)
	l.page = max(1, min(l.page, (l.Matches+size-1)/size))
	l.First, l.Last = (l.page-1)*size+1, min(l.page*size, l.Matches)
	if from := max(l.First-1, loaded); t.Load != nil && from < l.Last {
		t.Load(rows[from:l.Last])
	}
	return rows[l.First-1 : l.Last], l
}

// Sorted is the rows that a table shows, with their order.
type Sorted[Row any] struct {
	Rows []Row
	List List
}

// Sort is Page for a table that shows all its rows.
func (t Table[Row]) Sort(r *Request, rows []Row) (s Sorted[Row]) {
	t.PageRows = len(rows)
	s.Rows, s.List = t.Page(r, rows)
	return s
}

func (t Table[Row]) newList(r *Request, total int) List {
	l := List{Total: total, Path: r.URL.EscapedPath(), Kept: r.URL.Query()}
	l.columns = slices.AppendSeq(slices.Collect(maps.Keys(t.Columns)), maps.Keys(t.Loaded))
	if t.Name != "" {
		l.prefix = t.Name + "-"
	}
	if t.Text != nil {
		l.Query = l.Kept.Get("q")
		l.Kept.Del("q")
	}
	l.page, _ = strconv.Atoi(l.Kept.Get(l.prefix + "page"))
	l.Kept.Del(l.prefix + "page")
	if l.order = parseOrder(l.Kept.Get(l.prefix + "sort")); !slices.Contains(l.columns, l.order.column) {
		l.order = parseOrder(t.Order)
	}
	return l
}

// loadAll returns the number of rows that it has had time for.
func (t Table[Row]) loadAll(r *Request, rows []Row) (loaded int) {
	start := time.Now()
	for some := range slices.Chunk(rows, loadRows) {
		if time.Since(start) > loadTimeout || r.Context().Err() != nil {
			break
		}
		t.Load(some)
		loaded += len(some)
	}
	return loaded
}

func containsAll(text string, words []string) bool {
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}

// Live returns its arguments for Page.Live, or none if a refresh would load many rows.
func (l List) Live(ids ...string) []string {
	if l.costly {
		return nil
	}
	return ids
}

// Previous returns the URL of the previous page, or "" on the first.
func (l List) Previous() string {
	if l.page <= 1 {
		return ""
	}
	return l.url("page", strconv.Itoa(l.page-1))
}

// Next returns the URL of the next page, or "" on the last.
func (l List) Next() string {
	if l.Last >= l.Matches {
		return ""
	}
	return l.url("page", strconv.Itoa(l.page+1))
}

// Heading is the state of a column's heading.
type Heading struct {
	ID   string
	Sort string // the value of aria-sort; empty unless the table is sorted by the column
	URL  string // of the first page, sorted by the column or in reverse
}

// Heading returns the heading of a column. The first click on one with the class num puts the largest first.
func (l List) Heading(column, class string) (Heading, error) {
	if !slices.Contains(l.columns, column) {
		return Heading{}, fmt.Errorf("the table has no column %q", column)
	}
	h, next := Heading{ID: l.prefix + "sort-" + column}, order{column, class == "num"}
	if l.order.column == column {
		h.Sort, next.descending = "ascending", !l.order.descending
		if l.order.descending {
			h.Sort = "descending"
		}
	}
	h.URL = l.url("sort", next.String())
	return h, nil
}

func (l List) url(parameter, value string) string {
	query := maps.Clone(l.Kept)
	query.Set(l.prefix+parameter, value)
	if l.Query != "" {
		query.Set("q", l.Query)
	}
	return l.Path + "?" + query.Encode()
}
