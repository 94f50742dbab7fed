#!/usr/bin/env bash
# Tests what `make dist` has built, and the container image. Needs root, and leaves the machine as it was: everything
# is installed in a sandbox with its own systemd.
#   tools/test/packages/run.sh [archives|deb|migration|containers|testcontainers|ansible-lint|guides[:PART,...]]...
set -euo pipefail
cd "$(dirname "$0")/../../.."
if [ "$(id -u)" -ne 0 ]; then
	echo "$0: run this as root; it needs namespaces and mounts" >&2
	exit 1
fi

. tools/test/cache.sh packages
if ! fresh debs tools/test/packages/run.sh /var/lib/dpkg/status; then
	download "$cache/debs" --no-upgrade systemd libnss-systemd dbus rpm binutils man-db curl iproute2 \
		podman crun catatonit netavark aardvark-dns iptables
	installed debs tools/test/packages/run.sh /var/lib/dpkg/status
fi
# The podman-compose of Debian 12 cannot use the host's network.
python_packages compose tools/test/packages/requirements.txt
if [ $# -eq 0 ]; then set -- archives deb migration containers testcontainers ansible-lint guides; fi
if [[ " $* " == *" testcontainers "* ]]; then . tools/test/packages/testcontainers-install.sh; fi
if [[ " $*" == *" guides"* ]]; then . tools/test/packages/guides/install.sh; fi
if [[ " $* " == *" ansible-lint "* ]]; then python_packages ansible-lint tools/test/packages/ansible-lint.txt; fi
exec 9>&-

# The linter writes into the collection's directory, so it gets a copy, under the path by which Ansible finds a collection.
lint_collection() (
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	mkdir -p "$work/ansible_collections/millrace"
	cp -r tools/release/ansible "$work/ansible_collections/millrace/cluster"
	cd "$work/ansible_collections/millrace/cluster"
	ANSIBLE_COLLECTIONS_PATH=$work PATH=$cache/ansible-lint/bin:$PATH ansible-lint --offline --strict --profile production
)

for scenario; do
	echo "== $scenario"
	case $scenario in
	ansible-lint) lint_collection ;;
	guides*) PATH=$(tools/test/programs.sh ip) unshare --net python3 -B -u tools/test/packages/guides/main.py "$cache" "$scenario" ;;
	*) tools/test/packages/sandbox.sh "$cache/debs" "tools/test/packages/$scenario.sh" "$cache" ;;
	esac
done
echo "all passed"
