package batch

// HeaderValues sets values[i] to a view of the value of the last header named names[i], and leaves it unchanged if there is
// no such header. The names must differ from each other. It allocates nothing, and ignores all headers from the first
// malformed one on.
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
