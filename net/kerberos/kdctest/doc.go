// Package kdctest runs a KDC of MIT Kerberos for tests, on a free loopback port and with all its files in one directory.
// tools/test/deps/install provides the programs.
package kdctest
