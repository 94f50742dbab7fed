# shellcheck shell=bash
# Fetches the programs of the machines, and builds the deb from which they upgrade. Sourced by run.sh.
if ! fresh node-debs "${BASH_SOURCE[0]}" /var/lib/dpkg/status; then
	download "$cache/node-debs" --no-upgrade systemd dbus curl iproute2 sudo e2fsprogs xfsprogs linux-perf libdevel-nytprof-perl
	installed node-debs "${BASH_SOURCE[0]}" /var/lib/dpkg/status
fi

previous_version=1.0.0
previous_commit=6a405304a8ed09f4c2d8963445d2a30e18dda378
if ! fresh previous <(echo $previous_commit); then
	git cat-file -e $previous_commit || die "the upgrade test needs a clone with the commit of $previous_version"
	say "building the deb of $previous_version"
	rm -rf "$cache/previous"
	mkdir -p "$cache/previous/source"
	git archive $previous_commit | tar -x -C "$cache/previous/source"
	make -s -C "$cache/previous/source" dist VERSION=$previous_version ARCHES="$(dpkg --print-architecture)" CLIENTS= >&2 9>&-
	mv "$cache"/previous/source/dist/*.deb "$cache/previous"
	rm -r "$cache/previous/source"
	installed previous <(echo $previous_commit)
fi
