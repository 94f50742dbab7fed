#!/usr/bin/env bash
# Checks the Helm chart, and runs what it renders as processes in network namespaces. Needs root and bin/millrace, and leaves the
# machine as it was.
#   tools/test/helm/run.sh [templates|operate|secured|grow]...
set -euo pipefail
cd "$(dirname "$0")/../../.."
if [ "$(id -u)" -ne 0 ]; then
	echo "$0: run this as root; it needs namespaces and mounts" >&2
	exit 1
fi

PATH=$(tools/test/programs.sh helm ip)
. tools/test/cache.sh helm
python_packages python tools/test/helm/requirements.txt
exec 9>&-

# When the first process of the PID namespace ends, so do all others.
PATH=$PWD/bin:$cache/python/bin:$PATH \
	exec unshare --net --mount --pid --fork --kill-child --mount-proc python -B -u tools/test/helm/suite.py "$@"
