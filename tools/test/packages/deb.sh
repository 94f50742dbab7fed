# shellcheck shell=bash
# The life of the deb and of its service, with the unit as it is shipped.
. tools/test/packages/checks.sh
deb=$(echo dist/*_"$arch".deb)
config=/etc/millrace/millrace.properties

restarted() { is NRestarts "$1" && is SubState running; }
fed_since() { [ "$(property WatchdogTimestampMonotonic)" -gt "$1" ]; }

check "the deb installs" prints "not started" dpkg -i "$deb"
check "the service is not started" is ActiveState inactive
check "the service is not enabled" is UnitFileState disabled
check "only root and the service can read the config" prints '^640 root:millrace$' stat -c '%a %U:%G' $config
check "man finds a command" prints 'millrace topic create' man millrace-topic-create
check "man finds the configs" prints 'log.durability' man millrace.properties
check "bash can load the completion" prints millrace bash -c '. /usr/share/bash-completion/completions/millrace && complete -p millrace'
systemd-analyze security millrace | tail -1
check "systemd-analyze security scores under 2" prints 'exposure level for millrace.service: [01]\.' systemd-analyze security millrace

echo misspelled.config=1 >>$config
check "the service starts" systemctl enable --now --quiet millrace
check "it is ready" prints ok millrace ready
check "it runs as millrace" prints '^millrace$' stat -c %U "/proc/$(property MainPID)"
check "it listens on loopback only" test -z "$(ss -Hltn | awk '$4 !~ /^127\.0\.0\.1:/')"
check "it serves the console" curl -fsS -o /dev/null http://127.0.0.1:9644/
check "it takes records" write_records
await "a warning has its priority in the journal" logged '^level=WARN .*misspelled.config' -p warning..warning
await "so has the startup summary" logged 'ready in' -p info..info
check "the unit does not forbid io_uring" not logged 'io_uring_setup: operation not permitted' 2>/dev/null
check "nothing has the priority of an error" test -z "$(journalctl -q -u millrace -p err _COMM=millrace)"
# Two answers in a row show that the event loops and the writer respond while they are idle.
for _ in 1 2; do await "the idle node feeds the watchdog" fed_since "$(property WatchdogTimestampMonotonic)"; done

kill -KILL "$(property MainPID)"
await "the service restarts after kill -9" restarted 1
check "it has the records" has_records

kill -STOP "$(property MainPID)"
await "the service restarts after it hangs" restarted 2
check "the watchdog has killed it" logged "Failed with result 'watchdog'"
check "the journal has the stacks, as errors" logged 'millrace/segment/commit\.\(\*Pipeline\)\.run' -p err
check "it has the records" has_records

pid=$(property MainPID)
echo logger.format=json >>$config
check "an upgrade asks for a restart" prints "still runs" dpkg -i "$deb"
check "and leaves the process running" is MainPID "$pid"
check "and the service enabled" is UnitFileState enabled
check "and the config as it is" grep -q logger.format=json $config
check "the service restarts" systemctl restart millrace
await "JSON has priorities too" logged '^\{"level":"WARN",.*misspelled.config' -p warning..warning

check "purging says that the data is kept" prints "data in /var/lib/millrace .* is kept" dpkg --purge millrace
await "the node has shut down cleanly" logged '"msg":"shutdown complete'
check "the program, the config and the unit are gone" test -z "$(find /usr/bin /etc /usr/lib/systemd /usr/share/man -name 'millrace*')"
check "the deb installs again" prints "not started" dpkg -i "$deb"
check "the service starts" systemctl start millrace
check "it has the records" has_records
