// Package runtest decides which tests run, at what size, and in what environment. It imports nothing of Millrace, so the tests of
// every package can use it.
//
// A test that takes more than half a second calls SkipIfShort first. Starting a broker does that too.
//
// A test that takes more than about ten seconds gets a name that ends in _Long. `make test` leaves it out; `make check` and a plain
// `go test` run it. If it has a size or variants, keep a small form without the suffix: both call one function, which uses Size or Variant.
package runtest
