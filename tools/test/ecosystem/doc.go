// Package ecosystem runs real applications against a three-node cluster and compares their output with the expected
// output. Run it from the root of the repository; README.md in this directory lists the applications.
//
// Each application has a file with one function, a row in applications, and a function in install.sh. The applications
// run one after another, each in an environment of its own: a new cluster, a directory and the processes it starts.
// One goroutine drives an environment. Only the input of runWithKills is written by a second one.
package ecosystem
