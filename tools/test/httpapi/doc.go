// Package httpapi tests the HTTP API, and the packages under tools/client that read and write for it, against running
// nodes. run.sh tests it against its OpenAPI description.
package httpapi
