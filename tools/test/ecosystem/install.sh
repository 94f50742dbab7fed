#!/usr/bin/env bash
# Installs one application of the ecosystem tests, unless it is up to date, and prints the directory that holds it.
#   tools/test/ecosystem/install.sh APPLICATION
# The versions are in the pom.xml and requirements.txt files beside this script and in docs/examples.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
app=${1:?usage: install.sh APPLICATION}
. "$here/../cache.sh" "ecosystem/$app"

# jars DIR copies the dependencies of DIR/pom.xml to $cache/lib.
jars() {
	PATH=$("$here/../programs.sh" java mvn)
	if fresh lib "$here/$1/pom.xml" && [ -d "$cache/lib" ]; then return; fi
	say "the dependencies of $1/pom.xml"
	rm -rf "$cache/lib" "$cache"/*.stamp
	MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${MAVEN_OPTS:-}" mvn -q -B -f "$here/$1/pom.xml" \
		dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$cache/lib" >&2 9>&-
	installed lib "$here/$1/pom.xml"
}

# classes DIR compiles DIR/*.java against $cache/lib into $cache/classes.
classes() {
	if fresh classes "$here/$1"/*.java && [ -d "$cache/classes" ]; then return; fi
	rm -rf "$cache/classes"
	javac -J-XX:TieredStopAtLevel=1 -proc:none -parameters -cp "$cache/lib/*" -d "$cache/classes" "$here/$1"/*.java >&2 9>&-
	installed classes "$here/$1"/*.java
}

# venv DIR installs DIR/requirements.txt into the virtual environment $cache/python.
venv() { python_packages python "$here/$1/requirements.txt"; }

# These tutorials fetch their own programs.
install_rsyslog() { :; }
install_streams() { :; }

install_streams-group() {
	jars ../../../docs/examples/page-views
	classes streams
}

install_connect() { jars connect; }

install_mirrormaker() { jars connect; }

install_debezium() {
	local postgres
	PATH=$("$here/../programs.sh" postgresql)
	postgres=$(realpath "$(type -P postgres)")
	if [ "$(id -u)" -eq 0 ] && ! setpriv --reuid=65534 --regid=65534 --clear-groups test -x "$postgres"; then
		die "PostgreSQL refuses root, and the user nobody cannot run $postgres; run the suite without root, or set MILLRACE_CACHE"
	fi
	ln -sfn "${postgres%/*}" "$cache/postgresql"
}

install_flink() {
	jars flink
	classes flink
}

install_quix() { venv quix; }

install_spring() {
	jars spring
	classes spring
}

install_spring-share() {
	jars spring
	classes springshare
}

install_spark() {
	jars spark
	venv spark
}

"install_$app"
echo "$cache"
