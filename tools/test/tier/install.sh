#!/usr/bin/env bash
# Provides SeaweedFS, and prints the path of its program weed. If that is not in PATH, it is installed into the cache from
# conda-forge, with micromamba, mamba or conda.
set -euo pipefail
version=4.18
command -v weed && exit
# shellcheck source=tools/test/cache.sh
. "$(dirname "$0")/../cache.sh" seaweedfs
if [ ! -e "$cache/$version.stamp" ]; then
	installer=$(command -v micromamba || command -v mamba || command -v conda) || { say "please install micromamba, or SeaweedFS $version"; exit 1; }
	say "$installer create seaweedfs=$version"
	rm -rf "${cache:?}/$version"
	"$installer" create --quiet --yes --prefix "$cache/$version" --override-channels --channel conda-forge "seaweedfs=$version" >&2 9>&-
	touch "$cache/$version.stamp"
fi
echo "$cache/$version/bin/weed"
