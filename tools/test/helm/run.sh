#!/usr/bin/env bash
# Runs the Helm chart on a Kubernetes of four machines, which are namespaces of this one. Needs root and the files of the image, and
# leaves the machine as it was. With OLD_BIN=PATH, the upgrades begin at that program.
#   tools/test/helm/run.sh [templates|plain|secured|grow]...
set -euo pipefail
cd "$(dirname "$0")/../../.."
if [ "$(id -u)" -ne 0 ]; then
	echo "$0: run this as root; it needs namespaces and mounts" >&2
	exit 1
fi

PATH=$PWD/bin:$(tools/test/programs.sh helm ip kubernetes)
work=$(mktemp -d -t millrace-helm-XXXXXX)
echo "if a scenario fails, the logs stay in $work"
env -i PATH="$PATH" OLD_BIN="${OLD_BIN:-}" tools/test/helm/isolate.sh "$work" python3 -B -u tools/test/helm/suite.py "$@"
rm -rf "$work"
echo "all passed"
