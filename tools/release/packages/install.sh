#!/bin/sh
# Installs the files beside this script under PREFIX (/usr/local), and the configuration in /etc/millrace unless there
# is one. Creates the user millrace, unless DESTDIR is set. Starts nothing.
set -eu
umask 022
prefix=${PREFIX:-/usr/local}
root=${DESTDIR:-}
case $root in "" | /*) ;; *) root=$PWD/$root ;; esac
cd "$(dirname "$0")"

install -D -m 0755 bin/millrace "$root$prefix/bin/millrace"
find lib share -type f -exec install -D -m 0644 {} "$root$prefix/{}" \;
sed -i "s#/usr/local/#$prefix/#" "$root$prefix/lib/systemd/system/millrace.service"

group=$(id -g)
if [ -z "$root" ] && [ "$(id -u)" -eq 0 ]; then
	./create-user.sh
	group=millrace
fi
# The configuration may come to hold passwords.
if [ ! -e "$root/etc/millrace/millrace.properties" ]; then
	install -d -m 0750 -g "$group" "$root/etc/millrace"
	install -m 0640 -g "$group" millrace.properties "$root/etc/millrace"
fi
if [ -z "$root" ]; then
	echo "Millrace is installed. Edit /etc/millrace/millrace.properties, and then start it:"
	echo "  systemctl daemon-reload && systemctl enable --now millrace"
fi
