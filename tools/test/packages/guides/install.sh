# shellcheck shell=bash
# Fetches the programs of the machines, and builds the debs from which they upgrade. Sourced by run.sh.
if ! fresh node-debs "${BASH_SOURCE[0]}" /var/lib/dpkg/status; then
	download "$cache/node-debs" --no-upgrade systemd dbus curl iproute2 sudo e2fsprogs xfsprogs linux-perf libdevel-nytprof-perl
	download "$cache/ssh-debs" --no-upgrade openssh-server python3
	download "$cache/ansible-debs" --no-upgrade ansible-core openssh-client
	installed node-debs "${BASH_SOURCE[0]}" /var/lib/dpkg/status
fi

# build_release VERSION COMMIT builds the deb of an earlier release in $cache/VERSION.
build_release() {
	if fresh "$1" <(echo "$2"); then return; fi
	git cat-file -e "$2" || die "the upgrade test needs a clone with the commit of $1"
	say "building the deb of $1"
	rm -rf "${cache:?}/$1"
	mkdir -p "$cache/$1/source"
	git archive "$2" | tar -x -C "$cache/$1/source"
	make -s -C "$cache/$1/source" dist VERSION="$1" ARCHES="$(dpkg --print-architecture)" CLIENTS= >&2 9>&-
	mv "$cache/$1"/source/dist/*.deb "$cache/$1"
	rm -r "$cache/$1/source"
	installed "$1" <(echo "$2")
}
build_release 1.0.0 6a405304a8ed09f4c2d8963445d2a30e18dda378
build_release 1.1.0 ad2ea654ade3afc1cb2efc39c74b8cb49a25b3aa
