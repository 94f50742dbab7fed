#!/usr/bin/env bash
# Prints the semantic version of HEAD: 1.2.0 at the tag v1.2.0, 1.2.0+5.gCOMMIT five commits later, and
# 0.0.0-TIME.gCOMMIT before the first tag. dpkg and rpm sort these in the order of the commits.
set -euo pipefail
if described=$(git describe --tags --match 'v[0-9]*' 2>/dev/null); then
	sed -E 's/^v//; s/-([0-9]+)-(g[0-9a-f]+)$/+\1.\2/' <<<"$described"
elif ! TZ=UTC git log -1 --date=format-local:%Y%m%d%H%M%S --format=0.0.0-%cd.g%h 2>/dev/null; then
	echo "$0: this is not a git checkout; set VERSION" >&2
	exit 1
fi
