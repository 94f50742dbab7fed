// Package kdctest runs a KDC of MIT Kerberos for tests, on a free loopback port and with all its files in one directory.
// tools/test/programs.sh provides the programs. A test file that uses this package needs the build tag external.
package kdctest
