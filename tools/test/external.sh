#!/usr/bin/env bash
# Prints the arguments with which `go test` runs only the tests in files with the build tag external. These tests need programs
# other than Go, make, the shell and its basic utilities.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
files=$(grep -rlE --include='*_test.go' --exclude-dir='.?*' '^//go:build (.* )?external\b' .)
xargs dirname <<<"$files" | sort -u
echo "-run=^($(xargs sed -nE 's/^func (Test\w+)\(.*/\1/p' <<<"$files" | sort -u | paste -sd'|'))\$"
