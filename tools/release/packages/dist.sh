#!/usr/bin/env bash
# Builds a tarball, a deb and an rpm for each of ARCHES, an archive of the client commands for each of CLIENTS, and their
# checksums, in dist/. Run it through `make dist`, which sets the build tags.
set -euo pipefail
umask 022
cd "$(dirname "$0")/../../.."

nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
# Catches a large dependency that was added by accident. Version 1.0.0 has 62 MB on amd64.
max_program_bytes=65000000
VERSION=$(tools/release/packages/version.sh)
if [[ ! $VERSION =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]+)?(\+[0-9A-Za-z.]+)?$ ]]; then
	echo "$0: tools/release/VERSION must look like 1.2.0 or 1.2.0-rc.1, not $VERSION" >&2
	exit 1
fi
# With fixed times in the archives, a commit always gives the same checksums.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
# A release has the standard library that go.mod names, whichever Go is installed.
GOTOOLCHAIN=$(sed -n 's/^toolchain //p' go.mod)
export VERSION SOURCE_DATE_EPOCH GOTOOLCHAIN

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# build ARCH. -w leaves out the debugger's data, and keeps the symbol table for perf.
build() {
	local program=$work/millrace-$1
	if [ -e "$program" ]; then return; fi
	CGO_ENABLED=0 GOOS=linux GOARCH=$1 go build -trimpath -ldflags="-checklinkname=0 -w" -o "$program" ./tools/millrace
	if [ "$(stat -c %s "$program")" -ge $max_program_bytes ]; then
		echo "$0: the program for $1 has $(stat -c %s "$program") bytes; the limit is $max_program_bytes" >&2
		exit 1
	fi
}

# archive FOLDER
archive() {
	tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -c "$1" | gzip -n >"dist/$1.tar.gz"
}

# package ARCH
package() {
	local name=millrace-$VERSION-linux-$1 format
	cp -r "$work/stage" "$work/$name"
	install -m 0755 "$work/millrace-$1" "$work/$name/bin/millrace"
	archive "$name"

	rm -rf "$work/root"
	DESTDIR=$work/root PREFIX=/usr "$work/$name/install.sh"
	find "$work/root" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
	for format in deb rpm; do
		ARCH=$1 GOFLAGS='' go run -C "$work" $nfpm package --config nfpm.yaml --packager $format --target "$PWD/dist/"
	done
}

# client OS ARCH
client() {
	local name=millrace-$VERSION-$1-$2 program=millrace
	if [ "$1" = windows ]; then program=millrace.exe; fi
	mkdir "$work/$name"
	CGO_ENABLED=0 GOOS=$1 GOARCH=$2 go build -trimpath -ldflags="-s -w" -o "$work/$name/$program" ./tools/millrace/portable
	cp LICENSE "$work/$name"
	GOOS=$1 GOARCH=$2 tools/release/packages/notices.sh ./tools/millrace/portable >"$work/$name/THIRD-PARTY-NOTICES"
	archive "$name"
}

host=$(go env GOHOSTARCH)
build "$host"
tools/release/packages/stage.sh "$work/millrace-$host" "$work/stage"
tools/release/packages/notices.sh >"$work/stage/share/doc/millrace/THIRD-PARTY-NOTICES"
cp -r tools/release/packages/nfpm.yaml tools/release/packages/scripts "$work"

rm -rf dist
mkdir dist
for arch in ${ARCHES:-amd64 arm64}; do
	build "$arch"
	package "$arch"
done
for system in ${CLIENTS-darwin/amd64 darwin/arm64 windows/amd64}; do
	client "${system%/*}" "${system#*/}"
done
tools/release/helm/package.sh "$VERSION" dist
tools/release/packages/collection.sh "$VERSION" dist
(cd dist && sha256sum millrace* | tee SHA256SUMS)
