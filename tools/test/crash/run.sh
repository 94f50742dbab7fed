#!/usr/bin/env bash
# Kills bin/millrace (built if missing) ROUNDS times under load and checks that no data is lost.
# Then checks that a restart with a 1 GB log takes at most a second. See --help for flags.
#   tools/test/crash/run.sh [ROUNDS] [FLAGS...]
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
rounds=100
if [[ ${1:-} =~ ^[0-9]+$ ]]; then rounds=$1; shift; fi
cd "$root"
[ -x bin/millrace ] || make -s build
go build -o bin/crash ./tools/test/crash
exec bin/crash --bin bin/millrace --rounds "$rounds" "$@"
