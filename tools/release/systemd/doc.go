// Package systemd holds the service unit, its user and an example configuration. Its tests check the unit with
// systemd-analyze, and the configuration with the broker's parser. `make test SUITE=packages` runs the service.
package systemd
