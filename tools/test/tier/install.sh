#!/usr/bin/env bash
# Provides SeaweedFS, and prints the path of its program weed.
set -euo pipefail
PATH=$("$(dirname "$0")/../programs.sh" weed)
command -v weed
