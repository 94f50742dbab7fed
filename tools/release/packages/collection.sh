#!/usr/bin/env bash
# Writes the Ansible collection as DIR/millrace-cluster-VERSION.tar.gz. Unlike `ansible-galaxy collection build`, it needs no Ansible,
# and a commit always gives the same bytes.
#   tools/release/packages/collection.sh VERSION DIR
set -euo pipefail
export LC_ALL=C
root=$(realpath "$(dirname "$0")/../../..")
archive=$(realpath "$2")/millrace-cluster-$1.tar.gz
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -r "$root"/tools/release/ansible/{README.md,CHANGELOG.md,meta,playbooks,plugins,roles} "$root/LICENSE" "$work"
cd "$work"
find . -name __pycache__ -prune -exec rm -r {} +

# entry PATH prints the description of a file or a directory, by which ansible-galaxy verifies it.
entry() {
	if [ -d "$1" ]; then
		printf '{"name": "%s", "ftype": "dir", "chksum_type": null, "chksum_sha256": null, "format": 1}\n' "$1"
	else
		printf '{"name": "%s", "ftype": "file", "chksum_type": "sha256", "chksum_sha256": "%s", "format": 1}\n' "$1" "$(sha256sum <"$1" | cut -c-64)"
	fi
}

mapfile -t paths < <(find . -mindepth 1 -printf '%P\n' | sort)
files=$(for path in . "${paths[@]}"; do entry "$path"; done | paste -sd,)
echo "{\"files\": [$files], \"format\": 1}" >FILES.json
cat >MANIFEST.json <<EOF
{
  "collection_info": {
    "namespace": "millrace", "name": "cluster", "version": "$1", "authors": ["The Millrace authors"], "readme": "README.md",
    "description": "Installs and upgrades a secured Millrace cluster", "license": ["Apache-2.0"], "tags": [], "dependencies": {}
  },
  "file_manifest_file": $(entry FILES.json),
  "format": 1
}
EOF
tar -c --no-recursion --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX --mtime="@${SOURCE_DATE_EPOCH:-0}" MANIFEST.json FILES.json "${paths[@]}" |
	gzip -n >"$archive"
