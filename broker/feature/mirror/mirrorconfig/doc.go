// Package mirrorconfig owns the topic configs by which mirrors keep clients from writing.
// The client commands import it, so it must stay portable.
package mirrorconfig
