// Package runtest decides which tests run, at what size, and in what environment. It imports nothing of Millrace, so the tests of
// every package can use it.
//
// There are three levels. `go test -short` skips the tests that start a broker or take more than half a second. `make test` runs
// those too, but not the tests whose names end in _Long. `make check` and a plain `go test` run all.
package runtest
