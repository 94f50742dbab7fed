package framing

import "testing"

func TestSplitFindsTheIDBeforeTheContentOrInAHeader(t *testing.T) {
	const guid = "0123456789abcdef"
	for _, c := range []struct {
		name, content, header string
		id, indexes, payload  string // id is empty if there is none
	}{
		{"a number", string(AppendID(nil, 258)) + "data", "", "258", "", "data"},
		{"no payload", "\x00\x7f\xff\xff\xff", "", "2147483647", "", ""},
		{"a GUID", "\x01" + guid + "data", "", "30313233-3435-3637-3839-616263646566", "", "data"},
		{"a header wins", "\x00\x00\x00\x00\x01", "\x00\x00\x00\x00\x07", "7", "", "\x00\x00\x00\x00\x01"},
		{"a header with indexes", "data", "\x01" + guid + "\x02\x04", "30313233-3435-3637-3839-616263646566", "\x02\x04", "data"},
		{name: "nothing"},
		{name: "a short number", content: "\x00\x00\x00\x01"},
		{name: "a short GUID", content: "\x01" + guid[1:]},
		{name: "zero", content: "\x00\x00\x00\x00\x00"},
		{name: "a negative number", content: "\x00\x80\x00\x00\x01"},
		{name: "another first byte", content: "\x02" + guid},
		{name: "a malformed header", content: "\x00\x00\x00\x00\x01", header: "x"},
	} {
		var header []byte
		if c.header != "" {
			header = []byte(c.header)
		}
		id, d, ok := Split([]byte(c.content), header)
		if ok != (c.id != "") || ok && (id.String() != c.id || string(d.Indexes) != c.indexes || string(d.Payload) != c.payload) {
			t.Errorf("%s: got %v, %q, %v", c.name, id, d, ok)
		}
		if ok && (d.Indexes == nil) != (header == nil) {
			t.Errorf("%s: Indexes does not tell where the ID was", c.name)
		}
	}
}
