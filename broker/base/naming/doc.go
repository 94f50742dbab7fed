// Package naming has the names, IDs and feature levels that nodes and the client commands share. It has no state, and imports
// nothing of the server, so that the client commands can be built for every operating system. Server code uses these
// declarations through package meta.
package naming
