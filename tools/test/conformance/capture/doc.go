// Command capture records the requests of real clients, as seeds for the fuzz
// targets of every parser.
//
//	go run ./tools/test/conformance/capture --listen 127.0.0.1:P --broker 127.0.0.1:Q --client NAME --out DIR
//
// It is a transparent proxy that saves the first request of each API and version that fits the size limit. The file
// DIR/CLIENT-API-vVERSION holds the request header and body, without the length prefix. The broker must advertise the
// proxy's address, or clients bypass the proxy after their first Metadata request.
//
// record.sh in this directory starts Apache Kafka that way and runs each client through the proxy. Its output is in
// ../testdata/frames.
//
// Each connection has one goroutine per direction, and a mutex guards the set of saved frames. An invalid frame length
// closes the connection.
package main
