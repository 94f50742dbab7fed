#!/bin/sh
# Creates the user of the service, as millrace.sysusers describes it. A package needs the group before it is unpacked.
set -e

# While a unit with DynamicUser=yes runs, systemd provides a temporary user of this name. At
# the next start, systemd moves that user's data from /var/lib/private/millrace and gives it to the permanent user.
export SYSTEMD_NSS_DYNAMIC_BYPASS=1

getent group millrace >/dev/null || groupadd --system millrace
getent passwd millrace >/dev/null ||
	useradd --system --gid millrace --no-create-home --home-dir /var/lib/millrace --shell /usr/sbin/nologin --comment "Millrace broker" millrace
