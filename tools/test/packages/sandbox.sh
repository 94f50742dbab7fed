#!/usr/bin/env bash
# Runs a command of this repository under a real systemd, without an effect on the machine.
#   tools/test/packages/sandbox.sh DEBS COMMAND...
# systemd is PID 1 of new namespaces, and manages only a new cgroup. The root is an overlay whose changes are kept in
# memory. /sys and /proc/sys are read-only, /dev has no disks, and the only network is loopback. The repository is
# read-only in /src. The packages in the directory DEBS are installed in the overlay first.
set -euo pipefail
self=$(realpath "$0")
cd "$(dirname "$self")/../../.."
restricted=(setpriv --bounding-set '-sys_module,-sys_time,-sys_boot,-sys_rawio,-syslog,-audit_control,-audit_read,-audit_write')

# install_debs runs in the new root, and installs the packages in /run/debs without starting their services.
install_debs() {
	compgen -G '/run/debs/*.deb' >/dev/null || return 0
	printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
	chmod +x /usr/sbin/policy-rc.d
	rm -rf /var/lib/apt/lists/* # apt would prefer a download to the same file
	echo 'man-db man-db/auto-update boolean false' | debconf-set-selections
	DEBIAN_FRONTEND=noninteractive "${restricted[@]}" apt-get -qq install --no-install-recommends /run/debs/*.deb >/dev/null
	rm /usr/sbin/policy-rc.d
}

# boot DIR DEBS runs in the new namespaces and becomes systemd.
boot() {
	local root=$1/root device
	mount -t tmpfs tmpfs "$1"
	mkdir "$1"/{root,upper,work}
	mount -t overlay overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$root"
	mkdir -p "$root/src"
	mount --bind -o ro . "$root/src"
	mount -t proc proc "$root/proc"
	mount --bind -o ro "$root/proc/sys" "$root/proc/sys"
	mount -t sysfs -o ro sysfs "$root/sys"
	mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
	mount -t tmpfs -o mode=755 tmpfs "$root/run"
	mount -t tmpfs tmpfs "$root/tmp"
	mount -t tmpfs -o mode=755 tmpfs "$root/dev"
	for device in null zero full random urandom tty; do cp -a "/dev/$device" "$root/dev"; done
	mkdir "$root"/dev/{pts,shm}
	mount -t devpts -o newinstance,ptmxmode=666 devpts "$root/dev/pts"
	ln -s pts/ptmx "$root/dev/ptmx"
	mkdir "$root/run/debs"
	mount --bind -o ro "$2" "$root/run/debs"

	cd "$root"
	mkdir old-root
	pivot_root . old-root
	umount -l /old-root
	install_debs
	ip link set lo up

	# Nothing of the machine's own boot may run: no mounts, no udev, no sysctls and none of its services.
	rm -rf etc/systemd/system/* {,usr/}lib/systemd/system/*.wants {,usr/}lib/systemd/system-generators etc/fstab var/log/journal
	# Some machines are set up to install no documents.
	rm -f etc/dpkg/dpkg.cfg.d/*
	systemd-id128 new >etc/machine-id
	exec env -i container=test "${restricted[@]}" /lib/systemd/systemd --unit=basic.target --log-target=journal
}

if [ "$1" = --boot ]; then
	if [ $$ -ne 1 ]; then exit 1; fi
	boot "$2" "$3"
fi

dir=$(mktemp -d)
cgroup=$(findmnt -nf -t cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)/millrace-test-$$
mkdir "$cgroup"
(
	echo $BASHPID >"$cgroup/cgroup.procs"
	exec unshare --pid --mount --net --uts --ipc --cgroup --kill-child "$self" --boot "$dir" "$1" </dev/null
) &
sandbox=$!
disown

cleanup() {
	kill -KILL $sandbox 2>/dev/null || true
	while grep -q 'populated 1' "$cgroup/cgroup.events"; do sleep 0.1; done
	find "$cgroup" -depth -type d -exec rmdir {} +
	rmdir "$dir"
}
trap cleanup EXIT

# The command may enter the namespaces only after the root has been replaced, which is before systemd runs.
init=
for _ in $(seq 3000); do
	[ -d "/proc/$sandbox" ] || break
	read -r init _ <"/proc/$sandbox/task/$sandbox/children" || true
	if [ -n "$init" ] && [ "$(cat "/proc/$init/comm")" = systemd ] && [ -S "/proc/$init/root/run/systemd/private" ]; then break; fi
	init=
	sleep 0.1
done
if [ -z "$init" ]; then
	echo "$0: systemd has not started" >&2
	exit 1
fi
inside() { nsenter --target "$init" --pid --mount --net --uts --ipc --cgroup --root --wd env -i -C /src PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root "$@"; }
inside systemctl start systemd-journald dbus
inside systemd-run --quiet --wait --pipe --working-directory=/src --setenv=HOME=/root -p Delegate=yes /bin/bash "${@:2}"
