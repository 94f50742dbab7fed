package coordinator

import "millrace/net/fair"

// EncodeUser returns the form in which records store the holder of some state: a byte that is 1 for a principal and 0
// for an address, and then the name.
func EncodeUser(u fair.User) []byte {
	if u.Authenticated {
		return append([]byte{1}, u.Name...)
	}
	return append([]byte{0}, u.Name...)
}

// DecodeUser reverses EncodeUser. Without a name, the result is fair.Node.
func DecodeUser(b []byte) fair.User {
	if len(b) < 2 {
		return fair.Node
	}
	return fair.User{Name: string(b[1:]), Authenticated: b[0] == 1}
}
