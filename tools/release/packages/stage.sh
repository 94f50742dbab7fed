#!/usr/bin/env bash
# Collects the files of an installation in DIR, which is the content of a tarball. DIR/install.sh installs them.
#   tools/release/packages/stage.sh PROGRAM DIR
# PROGRAM must run on this machine, because it writes the man pages and the completions. Go is not needed.
set -euo pipefail
umask 022
program=$(realpath "$1")
dir=$(realpath -m "$2")
cd "$(dirname "$0")/../../.."

install -D -m 0755 "$program" "$dir/bin/millrace"
install -m 0755 tools/release/packages/install.sh tools/release/packages/scripts/create-user.sh "$dir"
install -m 0644 tools/release/systemd/millrace.properties "$dir"
install -D -m 0644 tools/release/systemd/millrace.service "$dir/lib/systemd/system/millrace.service"
install -D -m 0644 tools/release/systemd/millrace.sysusers "$dir/lib/sysusers.d/millrace.conf"

share=$dir/share
"$program" manual "$share/man"
gzip -9nf "$share"/man/man1/*.1 "$share"/man/man5/*.5
mkdir -p "$share"/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
"$program" completion bash >"$share/bash-completion/completions/millrace"
"$program" completion zsh >"$share/zsh/site-functions/_millrace"
"$program" completion fish >"$share/fish/vendor_completions.d/millrace.fish"

install -D -m 0644 -t "$share/doc/millrace" LICENSE ./*.md
find docs -type f -exec install -D -m 0644 {} "$share/doc/millrace/{}" \;
find tools/release/monitoring -maxdepth 1 -type f ! -name '*.go' ! -name '*.sh' ! -name '*test*' \
	-exec install -D -m 0644 -t "$share/millrace/monitoring" {} +
