#!/bin/sh
set -e

# These are the arguments of dpkg and rpm for a removal. An upgrade leaves the service running.
case $1 in
remove | 0)
	if [ -d /run/systemd/system ]; then
		systemctl stop millrace
	fi
	systemctl --no-reload disable millrace 2>/dev/null || true
	;;
esac
