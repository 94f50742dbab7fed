# shellcheck shell=bash
# The deb replaces an installation in /usr/local whose unit has DynamicUser=yes, while that runs.
. tools/test/packages/checks.sh
deb=$(echo dist/*_"$arch".deb)
unit=/usr/local/lib/systemd/system/millrace.service

dpkg-deb --fsys-tarfile "$deb" | tar -x -C /usr/local --strip-components 2 ./usr/bin/millrace
install -D -m 0644 tools/release/systemd/millrace.properties /etc/millrace/millrace.properties
sed 's/^Group=.*/DynamicUser=yes/; /^WatchdogSec=/d' tools/release/systemd/millrace.service | install -D -m 0644 /dev/stdin $unit
systemctl daemon-reload
check "the earlier service starts" systemctl enable --now --quiet millrace
check "it takes records" write_records
check "they are in /var/lib/private" test -d /var/lib/private/millrace/data

check "the deb installs, and names the earlier installation" prints "rm /usr/local/bin/millrace $unit" dpkg -i --force-confold "$deb"
rm /usr/local/bin/millrace $unit
hash -r
systemctl daemon-reload
systemctl reenable --quiet millrace
check "the service restarts" systemctl restart millrace
check "it runs the package's program" prints '^/usr/bin/millrace$' readlink "/proc/$(property MainPID)/exe"
check "the user is permanent" grep -q '^millrace:' /etc/passwd
check "the data has moved, and is that user's" prints '^directory millrace$' stat -c '%F %U' /var/lib/millrace
check "it has the records" has_records
