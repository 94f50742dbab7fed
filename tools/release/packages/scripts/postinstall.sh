#!/bin/sh
# Never starts or restarts the service: a new node must be configured before its first start, and the nodes of a
# cluster must restart one at a time.
set -e

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
if [ -e /usr/local/lib/systemd/system/millrace.service ]; then
	echo "An earlier installation in /usr/local takes precedence over this package. To use the package:"
	echo "  rm /usr/local/bin/millrace /usr/local/lib/systemd/system/millrace.service"
	echo "  systemctl daemon-reload && systemctl reenable millrace && systemctl restart millrace"
elif systemctl is-active --quiet millrace 2>/dev/null; then
	echo "Millrace still runs the previous version. Restart it, in a cluster one node at a time:"
	echo "  systemctl restart millrace"
else
	echo "Millrace is installed and not started. Edit /etc/millrace/millrace.properties, and then start it:"
	echo "  systemctl enable --now millrace"
fi
