# shellcheck shell=bash
# Prepares a tutorial. In bash, at the top of the repository:
#   . docs/examples/start.sh EXAMPLE
# It enters a temporary copy of the example, and starts three nodes there as jobs of this shell. $node1 is the process ID of the first.
# The nodes have no logins, and listen only on loopback.
PATH=$PWD/bin:$PATH
export MILLRACE_BROKERS=127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094
copy=$(mktemp -d) && cp -r "docs/examples/$1/." "$copy" && cd "$copy" || return

# start_node ID CLIENTS CONTROLLER HTTP REGISTRY starts a node with these addresses.
start_node() {
	XDG_STATE_HOME=$PWD millrace serve --data-dir "node$1" --http "$4" --set "node.id=$1" --set "schema.registry.listener=$5" \
		--set "listeners=PLAINTEXT://$2,CONTROLLER://$3" --set controller.listener.names=CONTROLLER \
		--set controller.quorum.voters=1@127.0.0.1:9192,2@127.0.0.1:9193,3@127.0.0.1:9194 >"node$1.log" 2>&1 &
}

start_node 1 127.0.0.1:9092 127.0.0.1:9192 127.0.0.1:9644 127.0.0.1:8081
# shellcheck disable=SC2034
node1=$!
start_node 2 127.0.0.1:9093 127.0.0.1:9193 127.0.0.1:9645 127.0.0.1:8082
start_node 3 127.0.0.1:9094 127.0.0.1:9194 127.0.0.1:9646 127.0.0.1:8083

for _ in $(seq 60); do
	sleep 1
	if [ -z "$(grep -L ', ready in ' node?.log)" ]; then
		echo "Three nodes are ready in $PWD."
		return
	fi
done
tail node?.log
return 1
