#!/usr/bin/env bash
# Writes the Helm chart as DIR/millrace-VERSION.tgz. Unlike `helm package`, it needs no Helm, and a commit always gives the same bytes.
#   tools/release/helm/package.sh VERSION DIR
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -rL "$(dirname "$0")/millrace" "$work"
sed -i -E "s/^(version|appVersion): .*/\1: $1/" "$work/millrace/Chart.yaml"
(cd "$work" && find millrace -type f | LC_ALL=C sort | tar -c -T - --owner=0 --group=0 --numeric-owner --mode=644 --mtime="@${SOURCE_DATE_EPOCH:-0}") |
	gzip -n >"$2/millrace-$1.tgz"
