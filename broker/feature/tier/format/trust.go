package format

import "strings"

// Trusts decides whether a name may be read as an object of the given kind. It applies to every name that does not come from
// the metadata log. source is the object that has the name, or empty for a listing of the store by a cluster that encrypts.
//
// Only a key proves who has written an object. Anybody may have put an unencrypted one into a listing. And anybody may have changed an
// unencrypted source, which therefore must not make the cluster decrypt another topic's records.
func Trusts(source, name string, kind Kind) bool {
	key := KeyOf(name)
	switch {
	case !isKind(name, kind):
		return false
	case source == "":
		return key != Plain
	}
	return key == Plain || KeyOf(source) != Plain
}

func isKind(name string, kind Kind) bool {
	return strings.HasSuffix(name, "."+string(kind)+"."+string(KeyOf(name)))
}
