#!/bin/sh
# The user is kept with the data, so that no other user gets its ID and with it the files.
set -e

case $1 in
remove | purge | 0)
	if [ -d /run/systemd/system ]; then
		systemctl daemon-reload || true
	fi
	echo "The data in /var/lib/millrace and in any other log dir is kept, and so is the user millrace."
	;;
esac
