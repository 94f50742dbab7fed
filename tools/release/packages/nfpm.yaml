# The deb and the rpm. dist.sh runs nfpm where root/ holds what install.sh installs under /usr.
name: millrace
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: net
priority: optional
maintainer: The Millrace authors
license: Apache-2.0
description: |-
  Log broker that speaks Kafka's protocol
  Millrace is one static program: the broker, its web console and its
  command-line tools. This package adds a systemd service, man pages, shell
  completions, Prometheus alert rules and a Grafana dashboard.

# Directories that other packages share are not listed, so that the rpm does not own them.
contents:
  - {src: root/usr/bin/millrace, dst: /usr/bin/millrace}
  - {src: root/usr/lib/systemd/system/millrace.service, dst: /usr/lib/systemd/system/millrace.service}
  - {src: root/usr/lib/sysusers.d/millrace.conf, dst: /usr/lib/sysusers.d/millrace.conf}
  - {src: root/usr/share/man/man1/*, dst: /usr/share/man/man1/}
  - {src: root/usr/share/man/man5/*, dst: /usr/share/man/man5/}
  - {src: root/usr/share/bash-completion/completions/millrace, dst: /usr/share/bash-completion/completions/millrace}
  - {src: root/usr/share/fish/vendor_completions.d/millrace.fish, dst: /usr/share/fish/vendor_completions.d/millrace.fish}
  - {src: root/usr/share/zsh/site-functions/_millrace, dst: /usr/share/zsh/site-functions/_millrace, packager: rpm}
  - {src: root/usr/share/zsh/site-functions/_millrace, dst: /usr/share/zsh/vendor-completions/_millrace, packager: deb}
  - {src: root/usr/share/doc/millrace/LICENSE, dst: /usr/share/doc/millrace/copyright, packager: deb}
  - {src: root/usr/share/doc/millrace, dst: /usr/share/doc/millrace, type: tree}
  - {src: root/usr/share/millrace, dst: /usr/share/millrace, type: tree}
  - dst: /etc/millrace
    type: dir
    file_info: {mode: 0750, owner: root, group: millrace}
  - src: root/etc/millrace/millrace.properties
    dst: /etc/millrace/millrace.properties
    type: config|noreplace
    file_info: {mode: 0640, owner: root, group: millrace}

scripts:
  preinstall: scripts/create-user.sh
  postinstall: scripts/postinstall.sh
  preremove: scripts/preremove.sh
  postremove: scripts/postremove.sh

deb:
  predepends: [passwd]
overrides:
  rpm:
    depends: [/usr/sbin/useradd]
    # From 4.19 on, rpm may require the group that owns a file.
    provides: [user(millrace), group(millrace)]
rpm:
  buildhost: localhost
