package registry

import (
	"bytes"
	"math"
	"slices"
	"strconv"

	"millrace/broker/feature/schema/schemas"
)

// maxListedSchemas is the most versions with their texts in one response, as in Confluent's registry.
const maxListedSchemas = 1000

// pageWriter applies the parameters offset and limit to a list. It encodes each item at once, so that it stops at the size of a response.
type pageWriter struct {
	offset, limit int // what is left of them
	text          []byte
	err           error
}

func (r *request) newPage() *pageWriter {
	p := &pageWriter{}
	p.offset, _ = strconv.Atoi(r.query.Get("offset"))
	if p.limit, _ = strconv.Atoi(r.query.Get("limit")); p.limit <= 0 {
		p.limit = math.MaxInt
	}
	if slices.Equal(r.route.path, []string{"schemas"}) {
		p.limit = min(p.limit, maxListedSchemas)
	}
	return p
}

// add reports whether the page takes more items.
func (p *pageWriter) add(item any) bool {
	if p.offset > 0 {
		p.offset--
		return true
	}
	text, err := schemas.Marshal(item)
	if len(p.text)+len(text)+len("[]") > schemas.MaxResponseBytes {
		err = schemas.ErrResponseTooLarge
	}
	p.text, p.limit, p.err = append(append(p.text, text...), ','), p.limit-1, err
	return err == nil && p.limit > 0
}

func (p *pageWriter) answer() (any, error) {
	return plainText("[" + string(bytes.TrimSuffix(p.text, []byte(","))) + "]"), p.err
}

// page answers with the requested part of a list.
func page[T any](r *request, all []T) (any, error) {
	p := r.newPage()
	for _, item := range all {
		if !p.add(item) {
			break
		}
	}
	return p.answer()
}
