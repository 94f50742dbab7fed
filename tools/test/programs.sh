#!/usr/bin/env bash
# Provides the programs that a suite needs, and prints a PATH that has them. The names are at the end of this file.
#   PATH=$(tools/test/programs.sh kerberos curl)
# Programs that the machine has are used. Otherwise Debian's packages are unpacked into the cache, which needs no root
# and starts no service. What Debian lacks comes from conda-forge.
set -euo pipefail
# shellcheck source=tools/test/cache.sh
. "$(dirname "$0")/cache.sh" programs
PATH=$PATH:/usr/sbin:/sbin${JAVA_HOME:+:$JAVA_HOME/bin}
# The libraries that have to be fetched depend on those that are installed.
inputs=("$0" /var/lib/dpkg/status)

# wrap DIR PROGRAM writes a script that runs an unpacked program. Only that program gets the unpacked libraries and plugins.
wrap() {
	local lib dirs program
	lib=lib/$(uname -m)-linux-gnu
	# usr/bin comes late, because its chromium and psql are scripts with absolute paths.
	dirs=$(printf %s: "$1"/usr/lib/{chromium,cni,jvm/*/bin,postgresql/*/bin} "$1"/{usr/share/maven/bin,usr/bin,usr/sbin,bin,sbin})
	program=$(PATH=${dirs%:} type -P "$2") || die "$1 has no $2"
	mkdir -p "$1/wrappers"
	printf '[dbmodules]\ndb_module_dir = %s\n' "$1/usr/$lib/krb5/plugins/kdb" >"$1/krb5.conf"
	cat >"$1/wrappers/$2" <<-EOF
		#!/bin/sh
		export LD_LIBRARY_PATH="$1/$lib:$1/usr/$lib:$1/usr/$lib/systemd:$1/usr/$lib/pulseaudio"
		export SASL_PATH="$1/usr/$lib/sasl2:/usr/$lib/sasl2" SYSTEMD_UNIT_PATH="$1/lib/systemd/system:$1/usr/lib/systemd/system:"
		export KRB5_CONFIG="\${KRB5_CONFIG:-/etc/krb5.conf}:$1/krb5.conf"
		export RSYSLOG_MODDIR="$1/usr/$lib/rsyslog/"
		exec "$program" "\$@"
	EOF
	chmod +x "$1/wrappers/$2"
}

# make_truststore DIR gives an unpacked JDK the machine's certificate authorities, as a package's script would. Maven needs them.
make_truststore() {
	local store
	store=$(find "$1/usr/lib/jvm" -name cacerts)
	rm "$store" # a link into /etc
	cat >"$1/Trust.java" <<-EOF
		class Trust {
			public static void main(String[] args) throws Exception {
				var store = java.security.KeyStore.getInstance("JKS");
				store.load(null, null);
				for (var c : java.security.cert.CertificateFactory.getInstance("X.509").generateCertificates(System.in))
					store.setCertificateEntry("ca" + store.size(), c);
				store.store(System.out, "changeit".toCharArray());
			}
		}
	EOF
	"$1/wrappers/java" "$1/Trust.java" </etc/ssl/certs/ca-certificates.crt >"$store"
}

# fetch 'PROGRAMS' PACKAGES... adds the programs of the packages to PATH.
fetch() {
	local name=${1%% *} program
	have apt-get dpkg-deb || die "please install $1 (for apt: ${*:2})"
	if ! fresh "$name" "${inputs[@]}"; then
		say "fetching $1 into $cache/$name"
		unpack "$cache/$name" "${@:2}"
		for program in $1; do wrap "$cache/$name" "$program"; done
		if [ "$name" = java ]; then make_truststore "$cache/java"; fi
		installed "$name" "${inputs[@]}"
	fi
	PATH=$cache/$name/wrappers:$PATH
}

# need is like fetch, but does nothing if the machine has the programs.
# shellcheck disable=SC2086
need() { have $1 || fetch "$@"; }

# versioned METAPACKAGE prints an apt pattern for the package with a version in its name that METAPACKAGE stands for.
versioned() { echo "?name(-[0-9])?reverse-depends(?exact-name($1))"; }

# conda_forge PACKAGE VERSION adds the programs of a package of conda-forge to PATH.
conda_forge() {
	local dir=$cache/$1-$2 installer
	if [ ! -e "$dir.stamp" ]; then
		installer=$(type -P micromamba || type -P mamba || type -P conda) || die "$name is missing; please install micromamba to fetch it"
		say "fetching $1 into $dir"
		rm -rf "$dir"
		# The installer lists its environments in HOME. The user's mirrors still apply.
		mkdir -p "$cache/conda"
		ln -sf ~/.condarc ~/.mambarc "$cache/conda"
		HOME=$cache/conda MAMBA_ROOT_PREFIX=$cache/conda CONDA_PKGS_DIRS=$cache/conda/pkgs \
			"$installer" create --quiet --yes --prefix "$dir" --override-channels --channel conda-forge "$1=$2" >&2 9>&- ||
			die "$installer failed to fetch $1=$2"
		touch "$dir.stamp"
	fi
	PATH=$dir/bin:$PATH
}

for name; do
	case $name in
	curl | jq | chromium) need "$name" "$name" ;;
	systemd-analyze) need systemd-analyze systemd ;;
	kerberos) need 'krb5kdc kdb5_util kadmin.local kinit' krb5-kdc krb5-admin-server krb5-user ;;
	prometheus) need 'prometheus promtool' prometheus '?exact-name(promtool)' ;; # not a package in every release
	kcat)
		if ! have kcat || [ -z "$(find /usr/lib* -maxdepth 3 -name 'libgssapiv2.so*' 2>/dev/null)" ]; then
			fetch kcat kcat libsasl2-modules-gssapi-mit
		fi
		;;
	faults) # Only root can use these. Without them, the suite cluster says which faults it leaves out.
		if [ "$(id -u)" -eq 0 ] && have apt-get; then
			need ip iproute2
			need nft nftables
			need mkfs.ext4 e2fsprogs
		fi
		;;
	ip | tc) need "$name" iproute2 ;;
	ext4) need mkfs.ext4 e2fsprogs ;;
	xfs) need mkfs.xfs xfsprogs ;;
	java) need 'java javac' "$(versioned default-jdk-headless)" "$(versioned default-jre-headless)" ;;
	rsyslog) fetch rsyslogd rsyslog rsyslog-kafka ;; # never the machine's, which may lack the Kafka module
	mvn) need mvn maven ;;
	postgresql)
		for dir in /usr/lib/postgresql/*/bin; do PATH=$PATH:$dir; done
		need 'postgres initdb psql' "$(versioned postgresql)" "$(versioned postgresql-client)"
		;;
	npm) have npm || conda_forge nodejs 22 ;; # Debian's Node reads parts of itself from /usr/share
	helm) have helm || conda_forge kubernetes-helm 4.2.0 ;;
	kubernetes)
		conda_forge etcd 3.4.16
		conda_forge coredns 1.8.4
		conda_forge kubernetes-server 1.34.3
		conda_forge kubernetes-client 1.34.3
		need openssl openssl
		# Never the machine's: the suite's configs are for these versions.
		fetch 'containerd containerd-shim-runc-v2 ctr runc ptp host-local loopback nft buildah' \
			containerd runc containernetworking-plugins nftables buildah catatonit
		;;
	weed) have weed || conda_forge seaweedfs 4.18 ;;
	rabbitmq) conda_forge rabbitmq-server 4.2.5 ;; # never the machine's: a comparison needs a current release
	cc) have cc || die "please install a C compiler (on Debian: gcc libc6-dev)" ;; # it expects its headers in /usr
	*) say "unknown program $name" && exit 2 ;;
	esac
done
echo "$PATH"
