// Package millracetest runs a Millrace broker inside a Go test, on Linux. It needs no container, build tag or linker flag.
//
//	func TestOrders(t *testing.T) {
//		broker := millracetest.Start(t, millracetest.Options{Topics: []millracetest.Topic{{Name: "orders", Partitions: 3}}})
//		client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr())) // or any other Kafka client
//		...
//	}
//
// example_test.go has a complete test. Each broker has its own address and data, so tests may run in parallel. A broker keeps its
// files in a temporary directory, writes its warnings to the test's log, installs no signal handler, and stops when the test ends.
//
// Addr and RegistryURL may be called from any goroutine. Stop and Restart may fail the test, so only its goroutine may call them.
//
// This is the only package of the module that stays compatible between versions; see docs/compatibility.md.
package millracetest
