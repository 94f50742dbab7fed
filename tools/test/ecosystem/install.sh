#!/usr/bin/env bash
# Installs one application of the ecosystem tests, unless it is up to date, and prints the directory that holds it.
#   tools/test/ecosystem/install.sh APPLICATION
# The versions are in the pom.xml and requirements.txt files beside this script. A JDK, Maven and Python's venv come from
# apt-get (root or sudo) where missing. PostgreSQL is left to the user, because its package enables a service.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
app=${1:?usage: install.sh APPLICATION}
. "$here/../cache.sh" "ecosystem/$app"

# jars DIR copies the dependencies of DIR/pom.xml to $cache/lib.
jars() {
	command -v javac >/dev/null || apt_install default-jdk-headless
	command -v mvn >/dev/null || apt_install maven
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
venv() {
	python3 -c 'import ensurepip, venv' 2>/dev/null || apt_install python3 python3-venv
	python_packages python "$here/$1/requirements.txt"
}

install_streams() {
	jars streams
	classes streams
}

install_streams-group() { install_streams; }

install_connect() { jars connect; }

install_mirrormaker() { jars connect; }

install_debezium() {
	jars debezium
	compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || { say "please install postgresql"; exit 1; }
	ln -sfn "$(printf '%s\n' /usr/lib/postgresql/*/bin/postgres | sort -V | tail -1 | xargs dirname)" "$cache/postgresql"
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
