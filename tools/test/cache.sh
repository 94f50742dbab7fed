# shellcheck shell=bash
# Functions for the scripts that install test programs into the cache directory.
#   . tools/test/cache.sh NAME
# Sets $cache to ${MILLRACE_CACHE:-${XDG_CACHE_HOME:-~/.cache}/millrace}/NAME and locks it through file descriptor 9.
cache=${MILLRACE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/millrace}/$1
mkdir -p "$cache"
exec 9>"$cache/install.lock"
flock 9

say() { echo "$0: $*" >&2; }
die() { say "$@" && exit 1; }
have() { type -P "$@" >/dev/null; }

# fresh NAME FILES...: true if NAME was installed from exactly these files. installed NAME FILES... records that.
stamp() { cat "$@" | sha256sum | cut -d' ' -f1; }
fresh() { [ "$(cat "$cache/$1.stamp" 2>/dev/null)" = "$(stamp "${@:2}")" ]; }
installed() { stamp "${@:2}" >"$cache/$1.stamp"; }

# download DIR PACKAGES... fills DIR with Debian packages, with those of their dependencies that are not installed.
download() {
	local apt=$cache/apt
	rm -rf "$1"
	mkdir -p "$apt/lists/partial" "$1/partial"
	# The machine's sources and proxies apply, but not its hooks, which write to system directories.
	cat >"$apt/apt.conf" <<-EOF
		#clear APT::Update;
		#clear DPkg;
		Dir::State::lists "$apt/lists";
		Dir::State::extended_states "$apt/extended_states";
		Dir::Cache "$apt";
		Dir::Cache::archives "$1";
		Dir::Log "$apt";
		Debug::NoLocking "true";
		APT::Sandbox::User "root";
	EOF
	apt-get -c "$apt/apt.conf" -qq update
	apt-get -c "$apt/apt.conf" -qq install --download-only --no-install-recommends "${@:2}"
} </dev/null >&2

# unpack DIR PACKAGES... downloads packages and unpacks them. None of their scripts runs.
unpack() {
	local deb link target
	download "$1.debs" --reinstall "${@:2}"
	rm -rf "$1"
	for deb in "$1.debs"/*.deb; do dpkg-deb --extract "$deb" "$1"; done
	rm -r "$1.debs"
	# An absolute link may mean an unpacked file, and a relative link a file of an installed package.
	find "$1" -type l \( -lname '/*' -o -xtype l \) -printf '%P\t%l\n' | while IFS=$'\t' read -r link target; do
		[[ $target == /* ]] || target=$(realpath -ms "/$link/../$target")
		if [ -e "$1$target" ] || [ -L "$1$target" ]; then target=$1$target; fi
		ln -sfn "$target" "$1/$link"
	done
}

# python_packages NAME REQUIREMENTS [PIP_OPTIONS...] makes $cache/NAME a virtual environment with those packages.
python_packages() {
	if fresh "$1" "$2" && "$cache/$1/bin/python" -c '' 2>/dev/null; then return; fi
	have python3 || die "please install python3" # a virtual environment would bypass the wrapper of an unpacked one
	say "pip install -r $2"
	rm -rf "${cache:?}/$1"
	local pip=$cache/$1/bin/pip
	if python3 -c 'import ensurepip' 2>/dev/null; then
		python3 -m venv "$cache/$1"
	else # Debian without python3-venv
		python3 -m venv --without-pip "$cache/$1"
		unpack "$cache/pip" python3-pip-whl
		pip=$(echo "$cache"/pip/usr/share/python-wheels/pip-*.whl)/pip
	fi
	"$cache/$1/bin/python" "$pip" install -q --disable-pip-version-check "${@:3}" -r "$2" >&2 9>&-
	installed "$1" "$2"
}
