package tlsconf

import (
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"
)

// keywords holds the attribute types that RFC 2253 names. Any other type is written as its number.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// attributeSET is a relative distinguished name. The suffix tells encoding/asn1 that it is a SET OF.
type attributeSET []attribute

// formatName returns a DER-encoded distinguished name in the form of RFC 2253, as Java's X500Principal.getName does.
// pkix.Name.String is not a substitute: it reorders attributes and drops repeated ones, so that different subjects can
// get the same name.
func formatName(der []byte) (string, error) {
	var rdns []attributeSET
	if rest, err := asn1.Unmarshal(der, &rdns); err != nil || len(rest) > 0 {
		return "", errors.New("the certificate's subject is malformed")
	}
	var names []string
	for _, rdn := range slices.Backward(rdns) {
		var attributes []string
		for _, a := range rdn {
			attributes = append(attributes, a.format())
		}
		names = append(names, strings.Join(attributes, "+"))
	}
	return strings.Join(names, ","), nil
}

func (a attribute) format() string {
	keyword, named := keywords[a.Type.String()]
	if !named {
		keyword = a.Type.String()
	}
	if text, ok := a.text(); ok && named {
		return keyword + "=" + escapeValue(text)
	}
	return keyword + "=#" + hex.EncodeToString(a.Value.FullBytes)
}

// text returns the value if it is a string. Java reads every string type as UTF-8. It replaces invalid bytes, which
// gives different subjects one name; here such a value is written in hexadecimal.
func (a attribute) text() (string, bool) {
	types := []int{asn1.TagPrintableString, asn1.TagUTF8String, asn1.TagIA5String, asn1.TagT61String, asn1.TagGeneralString, asn1.TagBMPString}
	v := a.Value
	return string(v.Bytes), v.Class == asn1.ClassUniversal && !v.IsCompound && slices.Contains(types, v.Tag) && utf8.Valid(v.Bytes)
}

func escapeValue(s string) string {
	const blanks = " \r" // escaped at both ends
	start, end := len(s)-len(strings.TrimLeft(s, blanks)), len(strings.TrimRight(s, blanks))
	var out strings.Builder
	for i, r := range s {
		switch {
		case r == 0:
			out.WriteString(`\00`)
			continue
		case i < start || i >= end || strings.ContainsRune(`,=+<>#;"\`, r):
			out.WriteByte('\\')
		}
		out.WriteRune(r)
	}
	return out.String()
}
