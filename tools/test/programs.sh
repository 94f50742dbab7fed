#!/usr/bin/env bash
# Provides the programs that a suite needs, and prints a PATH that has them. The names are at the end of this file.
#   PATH=$(tools/test/programs.sh kerberos curl)
# Programs that the machine has are used. Otherwise Debian's packages are unpacked into the cache, which needs no root
# and starts no service.
set -euo pipefail
# shellcheck source=tools/test/cache.sh
. "$(dirname "$0")/cache.sh" programs
PATH=$PATH:/usr/sbin:/sbin
# The libraries that have to be fetched depend on those that are installed.
inputs=("$0" /var/lib/dpkg/status)

have() { type -P "$@" >/dev/null; }

# unpack DIR PACKAGES... unpacks the packages, and those of their dependencies that are not installed.
unpack() {
	local apt=$cache/apt deb
	say "fetching ${*:2} into $1"
	rm -rf "$1" "$apt/archives"
	mkdir -p "$1" "$apt"/{lists,archives}/partial
	# The machine's sources and proxies apply, but not its hooks, which write to system directories.
	cat >"$apt/apt.conf" <<-EOF
		#clear APT::Update;
		#clear DPkg;
		Dir::State::lists "$apt/lists";
		Dir::State::extended_states "$apt/extended_states";
		Dir::Cache "$apt";
		Dir::Cache::archives "$apt/archives";
		Dir::Log "$apt";
		Debug::NoLocking "true";
		APT::Sandbox::User "root";
	EOF
	apt-get -c "$apt/apt.conf" -qq update
	apt-get -c "$apt/apt.conf" -qq install --download-only --reinstall --no-install-recommends "${@:2}"
	for deb in "$apt"/archives/*.deb; do dpkg-deb --extract "$deb" "$1"; done
	rm -r "$apt/archives"
} </dev/null >&2

# wrap DIR PROGRAM writes a script that runs an unpacked program. Only that program gets the unpacked libraries and plugins.
wrap() {
	local lib program
	lib=lib/$(uname -m)-linux-gnu
	# usr/bin/chromium is a script with absolute paths.
	program=$(PATH=$1/usr/lib/chromium:$1/usr/bin:$1/usr/sbin:$1/bin:$1/sbin type -P "$2") || { say "$1 has no $2"; exit 1; }
	mkdir -p "$1/wrappers"
	printf '[dbmodules]\ndb_module_dir = %s\n' "$1/usr/$lib/krb5/plugins/kdb" >"$1/krb5.conf"
	cat >"$1/wrappers/$2" <<-EOF
		#!/bin/sh
		export LD_LIBRARY_PATH="$1/$lib:$1/usr/$lib:$1/usr/$lib/systemd:$1/usr/$lib/pulseaudio"
		export SASL_PATH="$1/usr/$lib/sasl2:/usr/$lib/sasl2" SYSTEMD_UNIT_PATH="$1/lib/systemd/system:$1/usr/lib/systemd/system:"
		export KRB5_CONFIG="\${KRB5_CONFIG:-/etc/krb5.conf}:$1/krb5.conf"
		exec "$program" "\$@"
	EOF
	chmod +x "$1/wrappers/$2"
}

# fetch 'PROGRAMS' PACKAGES... adds the programs of the packages to PATH.
fetch() {
	local name=${1%% *} program
	have apt-get dpkg-deb || { say "please install $1 (on Debian: ${*:2})"; exit 1; }
	if ! fresh "$name" "${inputs[@]}"; then
		unpack "$cache/$name" "${@:2}"
		for program in $1; do wrap "$cache/$name" "$program"; done
		installed "$name" "${inputs[@]}"
	fi
	PATH=$cache/$name/wrappers:$PATH
}

# need is like fetch, but does nothing if the machine has the programs.
# shellcheck disable=SC2086
need() { have $1 || fetch "$@"; }

for name; do
	case $name in
	curl | jq | chromium) need "$name" "$name" ;;
	systemd-analyze) need systemd-analyze systemd ;;
	kerberos) need 'krb5kdc kdb5_util kadmin.local kinit' krb5-kdc krb5-admin-server krb5-user ;;
	prometheus) need 'prometheus promtool' prometheus '?exact-name(promtool)' ;; # not a package in every release
	kcat)
		if ! have kcat || [ -z "$(find /usr/lib* -maxdepth 3 -name 'libgssapiv2.so*' 2>/dev/null)" ]; then
			fetch kcat kcat libsasl2-modules-gssapi-mit
		fi
		;;
	faults) # Only root can use these. Without them, the suite cluster says which faults it leaves out.
		if [ "$(id -u)" -eq 0 ] && have apt-get; then
			need ip iproute2
			need nft nftables
			need mkfs.ext4 e2fsprogs
		fi
		;;
	cc) have cc || apt_install gcc libc6-dev ;; # a compiler expects its headers in /usr
	*) say "unknown program $name" && exit 2 ;;
	esac
done
echo "$PATH"
