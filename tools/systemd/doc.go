// Package systemd holds the service unit and an example configuration. Its tests check both, with systemd-analyze and
// with the broker's config parser.
package systemd
