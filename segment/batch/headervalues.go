package batch

// HeaderValues looks up several headers in one pass, without allocating. It sets values[i] to a view of the value of the
// last header named names[i], and leaves values[i] unchanged if there is no such header. The names must differ from each
// other. The search ends at the first malformed header.
func (r *Record) HeaderValues(names []string, values [][]byte) {
	for key, value := range r.AllHeaders() {
		for i, name := range names {
			if string(key) == name {
				values[i] = value
				break
			}
		}
	}
}
