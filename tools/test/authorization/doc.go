// Package authorization tests the rules of broker/security/access through a running broker. It compares the answer to every API,
// for users with different rights, with the recorded answer of Apache Kafka.
// `make test SUITE=authorization ARGS=-record` starts Kafka and
// records testdata again.
package authorization
