# shellcheck shell=bash
# Functions for the scripts that install test programs into the cache directory.
#   . tools/test/cache.sh NAME
# Sets $cache to ${MILLRACE_CACHE:-${XDG_CACHE_HOME:-~/.cache}/millrace}/NAME and locks it through file descriptor 9.
cache=${MILLRACE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/millrace}/$1
mkdir -p "$cache"
exec 9>"$cache/install.lock"
flock 9

say() { echo "$0: $*" >&2; }

# fresh NAME FILES...: true if NAME was installed from exactly these files. installed NAME FILES... records that.
stamp() { cat "$@" | sha256sum | cut -d' ' -f1; }
fresh() { [ "$(cat "$cache/$1.stamp" 2>/dev/null)" = "$(stamp "${@:2}")" ]; }
installed() { stamp "${@:2}" >"$cache/$1.stamp"; }

# apt_install PACKAGES... installs Debian packages as root or with sudo. Prefer tools/test/programs.sh, which only unpacks them.
apt_install() {
	if [ $# -eq 0 ]; then return; fi
	local sudo=""
	if [ "$(id -u)" -ne 0 ]; then sudo=sudo; fi
	if ! command -v apt-get >/dev/null || { [ -n "$sudo" ] && ! command -v sudo >/dev/null; }; then
		say "please install: $*"
		exit 1
	fi
	say "this needs root: apt-get install $*"
	$sudo apt-get update -qq 9>&-
	$sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" </dev/null >&2 9>&-
}

# python_packages NAME REQUIREMENTS [PIP_OPTIONS...] makes $cache/NAME a virtual environment with those packages.
python_packages() {
	if fresh "$1" "$2" && "$cache/$1/bin/python" -c '' 2>/dev/null; then return; fi
	say "pip install -r $2"
	rm -rf "${cache:?}/$1"
	python3 -m venv "$cache/$1"
	"$cache/$1/bin/pip" install -q --disable-pip-version-check "${@:3}" -r "$2" >&2 9>&-
	installed "$1" "$2"
}
