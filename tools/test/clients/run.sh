#!/usr/bin/env bash
# Runs the client matrix: every client writes with each of its codecs, reads the records of all the others and
# resumes in a group; then kafka-dump-log reads every segment. Prints a line per check, ends with 'N passed, N failed'.
#   tools/test/clients/run.sh [FLAGS OF tools/test/clients/matrix...]        after tools/test/clients/install.sh
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
cd "$root"
[ -x bin/millrace ] || make -s build
go build -o bin/client-matrix ./tools/test/clients/matrix
exec bin/client-matrix --bin bin/millrace --clients "$root/tools/test/clients" "$@"
