// Package healthcheck understands the health checks of compose files that were written for Kafka's container images.
//
// Such a check calls a shell, nc or one of Kafka's tools. Millrace's image has none of them, and a service that depends on
// a healthy broker would never start. So the image has links with their names to the program (tools/release/packages/imageroot.sh),
// which finds the address that the check asks about, and tests that address itself.
//
// Nothing is executed. A command that changes something, or whose output is examined, is refused, so that no script
// believes that it has created a topic.
package healthcheck
