#!/usr/bin/env bash
# Creates the files of the container image, apart from the program and its licenses.
#   tools/release/packages/imageroot.sh DIR
set -euo pipefail
umask 022
rm -rf "${1:?}"
mkdir -p "$1"
cd "$1"

# Apache's and Confluent's images run as user 1000, and Bitnami's makes its directories writable for the group root.
mkdir -p etc/kafka/secrets
echo 'millrace:x:1000:1000::/var/lib/millrace:/usr/bin/millrace' >etc/passwd
printf 'root:x:0:millrace\nmillrace:x:1000:\n' >etc/group

# A new volume gets the mode of the directory that it covers, and must be writable for any user that a compose file names.
for dir in var/lib/millrace var/lib/kafka{,/data} var/log/kafka bitnami{,/kafka{,/data}} tmp{,/kraft-combined-logs,/kafka-logs}; do
	mkdir -p "$dir"
	chmod 1777 "$dir"
done

# The program answers the health checks and the modules of Testcontainers that call it by these names; see
# tools/millrace/healthcheck.go and tools/millrace/startscript.go.
mkdir -p usr/bin usr/sbin opt/kafka opt/bitnami/kafka
for name in sh bash nc cub kafka-{topics,broker-api-versions,cluster,metadata-quorum}{,.sh}; do
	ln -s millrace "usr/bin/$name"
done
ln -s usr/bin bin
ln -s ../../usr/bin opt/kafka/bin
ln -s ../../../usr/bin opt/bitnami/kafka/bin
