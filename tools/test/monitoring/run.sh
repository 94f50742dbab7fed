#!/usr/bin/env bash
# Checks tools/release/monitoring with a real Prometheus. Needs bin/millrace, and root or user namespaces.
#   tools/test/monitoring/run.sh [--hold]
set -euo pipefail
cd "$(dirname "$0")/../../.."
PATH=$PWD/bin:$(tools/test/programs.sh prometheus ip)
user=--map-root-user
[ "$(id -u)" -ne 0 ] || user=

# In a network of their own, the nodes have the addresses of the guides, and do not trust Prometheus as a local client.
# When the first process of the PID namespace ends, so do all others.
ENTER="nsenter --target $$ --net ${user:+--user --preserve-credentials}" \
	exec unshare $user --net --pid --fork --kill-child --mount-proc python3 -B -u tools/test/monitoring/suite.py "$@"
