#!/usr/bin/env bash
# Installs confluent-kafka[avro,json,protobuf,schemaregistry] into the cache, and prints the path of the Python that has it.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tools/test/cache.sh
. "$here/../cache.sh" schemas
python_packages python "$here/requirements.txt" --only-binary :all:
echo "$cache/python/bin/python"
