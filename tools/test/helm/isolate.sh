#!/usr/bin/env bash
# Runs a command as the first process of new namespaces, in a new cgroup. Calls can be nested.
#   tools/test/helm/isolate.sh DIR COMMAND...
# The host's name is that of DIR, which also holds /var/lib and /var/log. The rest of the root file system is read-only. So are /sys and
# the sysctls outside the network namespace, which the kubelet and kube-proxy would change for the whole machine.
set -euo pipefail

# hierarchies prints the mount point, the type and the options of each cgroup hierarchy.
hierarchies() { findmnt -rn -t cgroup,cgroup2 -o TARGET,FSTYPE,FS-OPTIONS | grep ^/sys/fs/cgroup; }

# mount_sys replaces /sys with one that shows only the new network namespace and the new cgroup.
mount_sys() {
	local mounts target type options
	mounts=$(hierarchies)
	umount --lazy /sys
	mount -t sysfs -o ro sysfs /sys
	mount -t tmpfs tmpfs /sys/fs/cgroup
	while read -r target type options; do
		mkdir -p "$target"
		mount -t "$type" -o "$options" "$type" "$target"
	done <<<"$mounts"
	if [ -e /sys/fs/cgroup/cgroup.controllers ]; then # In version 2, only a cgroup without processes passes its controllers on.
		mkdir /sys/fs/cgroup/init
		echo $$ >/sys/fs/cgroup/init/cgroup.procs
		sed -E 's/\w+/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
	fi
}

if [ "$1" = --inside ]; then
	if [ $$ -ne 1 ]; then exit 1; fi
	mount -t tmpfs tmpfs /run
	mount_sys
	mount --bind /proc/sys /proc/sys
	mount --bind /proc/sys/net /proc/sys/net
	mount -o remount,bind,ro /proc/sys
	mount --bind "$2" "$2"
	for name in lib log; do
		mkdir -p "$2/$name"
		mount --bind "$2/$name" "/var/$name"
	done
	mount -o remount,bind,ro /
	mount --make-rshared /
	hostname "${2##*/}"
	ip link set lo up
	HOME=$2 TMPDIR=$2 exec "${@:3}"
fi

cgroups=()
cleanup() {
	for _ in $(seq 100); do
		find "${cgroups[@]}" -depth -type d -exec rmdir {} + 2>/dev/null || true
		if [ -z "$(ls -d "${cgroups[@]}" 2>/dev/null)" ]; then return; fi
		sleep 0.1
	done
}
while read -r target type options; do
	parent=$target
	if [ "$type" = cgroup ]; then parent+=$(grep -E "[:,]${options##*,}:" /proc/self/cgroup | cut -d: -f3); fi
	cgroup=$parent/millrace-test-$$
	mkdir "$cgroup"
	cgroups+=("$cgroup")
	trap cleanup EXIT
	# On a busy machine, all processes together would otherwise get the CPU time of one, and probes would time out.
	if [ -e "$cgroup/cpu.shares" ]; then echo 8192 >"$cgroup/cpu.shares"; fi
	if [[ $options == *cpuset* ]]; then
		for name in cpuset.cpus cpuset.mems; do cat "$parent/$name" >"$cgroup/$name"; done
	fi
done < <(hierarchies)

(
	for cgroup in "${cgroups[@]}"; do echo $BASHPID >"$cgroup/cgroup.procs"; done
	exec unshare --pid --mount-proc --net --uts --ipc --cgroup --kill-child "$0" --inside "$@"
) <&0 &
trap 'kill -KILL $!' INT TERM HUP
wait $!
