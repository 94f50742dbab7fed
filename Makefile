# Millrace: build, run and test. `make` alone lists the targets.

SHELL := /bin/bash

# The io_uring engine is behind a build tag, and its library needs the linker flag (see ARCHITECTURE.md). The caller's
# GOFLAGS are kept.
export GOFLAGS := $(strip $(GOFLAGS) -tags=uring -ldflags=-checklinkname=0)
export CGO_ENABLED ?= 0

PREFIX    ?= /usr/local
CONTAINER ?= docker
DATA_DIR  ?= data
ARGS      ?=
FUZZTIME  ?= 10s
# Rounds of kill -9 under load in `make test`. That target allows 10 s for a restart with a 1 GB log; run
# tools/test/crash/run.sh on an idle machine to enforce the 1 s target.
CRASH_ROUNDS ?= 10
# Number of crash images, and the random seed of their workload.
IMAGES    ?= 100000
SEED      ?= 1
# Rounds of filling the disk in `make test`; 20 covers every combination.
DISKFULL_ROUNDS ?= 5

STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2

.DEFAULT_GOAL := help
.PHONY: help run cluster build install test test-go test-clients test-crash test-diskfull test-cluster soak race fuzz bench bench-topics bench-produce bench-consume bench-latency bench-cluster bench-conns bench-partitions bench-compaction conformance lint fmt check clean

## help: list the targets
help:
	@sed -n 's/^## \([a-z-]*\): /\1\t/p' $(MAKEFILE_LIST) | awk -F'\t' '{ printf "  make %-20s %s\n", $$1, $$2 }'

## build: build bin/millrace, which contains the broker and its tools
build:
	@mkdir -p bin
	go build -trimpath -o bin/millrace ./tools/millrace

## run: start a broker on 127.0.0.1:9092, data in ./data, metrics on 127.0.0.1:9644 (ARGS="--set key=value" adds flags)
run: build
	bin/millrace serve --dev --data-dir $(DATA_DIR) $(ARGS)

## cluster: start three nodes on 127.0.0.1:9092 to 9094, data in ./data-cluster; Ctrl-C stops them
cluster: build
	bin/millrace local-cluster $(ARGS)

## install: install the binary, unit and man pages under PREFIX (/usr/local), the config in /etc/millrace, and the user (honors DESTDIR)
install:
	@# sudo's PATH often has no go, or an old one, so under sudo the existing binary is installed.
	@if test -n "$$SUDO_USER" -a -x bin/millrace; then echo "installing the existing bin/millrace"; \
		elif command -v go >/dev/null; then $(MAKE) --no-print-directory build; \
		else test -x bin/millrace || { echo "go is not in PATH and bin/millrace does not exist: run make build first"; exit 1; }; fi
	stage=$$(mktemp -d) && trap 'rm -rf $$stage' EXIT && tools/release/packages/stage.sh bin/millrace $$stage && \
		PREFIX=$(PREFIX) DESTDIR=$(DESTDIR) $$stage/install.sh

## dist: build tarballs, debs and rpms for amd64 and arm64 in dist/ (VERSION=1.2.0 overrides git; ARCHES=amd64 builds one)
.PHONY: dist
dist:
	tools/release/packages/dist.sh

## image: build the container image millrace (CONTAINER=podman uses Podman)
.PHONY: image image-files
image: image-files
	BUILDAH_FORMAT=docker $(CONTAINER) build -f Containerfile -t millrace .

image-files: build
	tools/release/packages/notices.sh >bin/THIRD-PARTY-NOTICES
	tools/release/packages/imageroot.sh bin/image-root

## test-packages: install the packages under a real systemd and run compose.yaml, in a sandbox; needs root
.PHONY: test-packages
test-packages: dist image-files
	tools/test/packages/run.sh $(ARGS)

## test: run test-go, test-clients, test-crash, test-diskfull, a short test-hostile and two fixed schedules of test-cluster
test: test-go test-clients test-crash test-diskfull
	@# A starved user waits for much longer than this. The limit of 2 s needs an idle machine.
	$(MAKE) --no-print-directory test-hostile ARGS="--short 15s --patience 10s"
	$(MAKE) --no-print-directory test-cluster ARGS="--seed 1003 --schedules 2"

## test-go: run the Go tests, with the invariant checks and the io_uring and pwritev2 engines
test-go:
	tools/test/deps/install
	go test -count=1 -timeout 20m -tags=uring,invariants ./...
	cd bench/mqload && GOFLAGS= go test ./...
	GOFLAGS= go test -count=1 ./segment/uring ./segment/vfs

## test-no-uring: run the storage and broker tests in a build without io_uring
.PHONY: test-no-uring
test-no-uring:
	@# The crash image tests use the same engine in both builds.
	GOFLAGS= go test $$(GOFLAGS= go list ./segment/... | grep -v /crashimages) ./broker ./tools/millrace

## test-clients: check that kcat and the Java, Python, Node and Go clients can read each other's records
test-clients: build
	tools/test/clients/install.sh
	tools/test/clients/run.sh
	tools/test/deps/install
	tools/test/clients/run.sh --security tls,mtls,scram,oauth,kerberos --only confluent-kafka --phases write,read,access

## test-clients-secure: run the clients over TLS, mutual TLS, SCRAM, OAUTHBEARER and Kerberos with ACLs, and Apache Kafka's security tools
.PHONY: test-clients-secure
test-clients-secure: build
	tools/test/clients/install.sh
	tools/test/clients/run.sh --security tls,mtls,scram,oauth $(ARGS)

## test-clients-cluster: run test-clients against three nodes, and Apache Kafka's admin tools through each of them
.PHONY: test-clients-cluster
test-clients-cluster: build
	tools/test/clients/install.sh
	tools/test/clients/run.sh --nodes 3 $(ARGS)

## test-crash: kill -9 the broker under load CRASH_ROUNDS times; check for lost, duplicate or reordered records
test-crash: build
	tools/test/crash/run.sh $(CRASH_ROUNDS) --big-log-limit 10s

## test-diskfull: fill and free a 64 MB disk DISKFULL_ROUNDS times, with restarts in between
test-diskfull: build
	tools/test/diskfull/run.sh $(DISKFULL_ROUNDS)

## test-hostile: send the costliest requests of every API to three nodes of 1 GiB, beside a quiet user (some: ARGS="--only Fetch")
.PHONY: test-hostile
test-hostile: build
	go run ./tools/test/hostile $(ARGS)

## test-cluster: run clusters under load through 20 random schedules of faults, a minute each (replay one: ARGS="--seed N")
test-cluster:
	tools/test/deps/install
	tools/test/clients/install.sh
	go run ./tools/test/cluster $(ARGS)

# before-issue names the last commit before the work on issue $1. build-commit builds commit $1 as the file $2.
before-issue = $(shell git log --format=%H --grep='^Refs .$1$$' | tail -1)^
build-commit = set -o pipefail; source=$$(mktemp -d) && trap 'rm -rf $$source' EXIT && git archive $1 | tar -x -C $$source && \
	go build -C $$source -trimpath -buildvcs=false -o $(CURDIR)/$2 ./tools/millrace

## test-upgrade: upgrade three nodes under load from an older build, and roll back (FROM=COMMIT, or OLD_BIN=PATH)
.PHONY: test-upgrade
# The default is the last commit before the work on feature level 6.
FROM ?= $(call before-issue,34)
test-upgrade: build
ifndef OLD_BIN
	$(call build-commit,$(FROM),bin/millrace-old)
endif
	go run ./tools/test/cluster --bin bin/millrace --upgrade-from $(or $(OLD_BIN),bin/millrace-old) $(ARGS)

## test-grow: grow and shrink a cluster under load with the README's commands; then again with kills during the moves
.PHONY: test-grow
test-grow: build
	go run ./tools/test/grow $(ARGS)

## test-console: use the web console in headless Chromium against three nodes (installs Debian's chromium)
.PHONY: test-console
test-console: build
	tools/test/deps/install chromium
	go run ./tools/test/browser $(ARGS)

## test-monitoring: check the alerts and the dashboard with a real Prometheus that scrapes three nodes
.PHONY: test-monitoring
test-monitoring: build
	dir=$$(tools/test/monitoring/install.sh) && PATH=$$PATH:$$dir go run ./tools/test/monitoring $(ARGS)

## test-ecosystem: run Kafka Streams, Connect, Flink and other applications against three nodes (one: ARGS="--only flink")
.PHONY: test-ecosystem
test-ecosystem: build
	go run ./tools/test/ecosystem $(ARGS)

## test-bench: run a light millrace bench against Millrace and Apache Kafka, and open its report in Chromium
.PHONY: test-bench
test-bench: build
	tools/test/bench/run.sh

## test-http-api: test the HTTP API against its OpenAPI description with schemathesis (longer: ARGS="--max-examples 500")
.PHONY: test-http-api
test-http-api: build
	tools/test/httpapi/run.sh $(ARGS)

## soak: run a mixed workload with restarts for an hour; check for data loss and leaks (shorter: ARGS="--minutes 2")
soak: build
	go run ./tools/test/soak $(ARGS)

## crash-images: simulate IMAGES (100,000) power failures and the failure of every flush, and check each recovery (SEED sets the seed)
crash-images:
	go test ./segment/crashimages -count=1 -v -timeout 3h -run 'TestCrashImages$$|TestAFlushThatFailsOnce' -images $(IMAGES) -seed $(SEED) -flush-stride 1

## simulate: run the replication protocol through SEEDS (10,000) random fault schedules, from SEED on; SEEDS=1 prints a trace
.PHONY: simulate
simulate:
	go test ./replication/replicationtest -tags=invariants -count=1 -v -timeout 3h -run 'TestSimulation$$' -seeds $(or $(SEEDS),10000) -seed $(SEED)

## race: run the Go tests with the race detector and the expensive invariant checks
race:
	CGO_ENABLED=1 go test -race -count=1 -timeout 60m -tags=uring,invariants ./...

## race-server: like race, but only for the packages of the server that start goroutines
.PHONY: race-server
race-server:
	CGO_ENABLED=1 go test -race -count=1 -timeout 40m -tags=uring,invariants $$(tools/test/goroutine-packages.sh)

## fuzz: run each fuzz target for FUZZTIME (10s)
fuzz:
	@set -e; for dir in $$(grep -rl --include='*_test.go' --exclude-dir='.?*' '^func Fuzz' . | xargs -n1 dirname | sort -u); do \
		for target in $$(grep -ho '^func Fuzz[A-Za-z0-9_]*' $$dir/*_test.go | cut -c6-); do \
			echo "fuzz $$dir $$target"; \
			go test $$dir -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME); \
		done; \
	done

## bench: compare with Apache Kafka and the minimal broker in bench/floor (ARGS go to bench/run; --quick is a smoke test)
bench: build
	go run ./bench/run $(ARGS)

## bench-topics: spread a fixed load over 1 to 10,000 topics; compare with Kafka and RocketMQ
bench-topics: build
	go run ./bench/run topics $(ARGS)

## bench-produce: compare produce workloads with Kafka, with and without fsync (ARGS=--full for every combination)
bench-produce: build
	go run ./bench/run produce $(ARGS)

## bench-consume: measure tail reads, reads from disk and their effect on producers
bench-consume: build
	go run ./bench/run consume $(ARGS)

## bench-latency: compare end-to-end latency at 1,000 and 20,000 records/s with Kafka, NATS and RabbitMQ
bench-latency: build
	go run ./bench/run latency $(ARGS)

## bench-cluster: compare three nodes with three Kafka nodes: replicated produce, latency, failover and 10,000 partitions
bench-cluster: build
	go run ./bench/run cluster $(ARGS)

## bench-transactions: compare transaction rate, commit latency, read_committed and coordinator load time with Kafka
.PHONY: bench-transactions
bench-transactions: build
	go run ./bench/run transactions $(ARGS)

## bench-groups: compare share groups with Kafka and RabbitMQ, and rebalances, commits and coordinator load time with Kafka
.PHONY: bench-groups
bench-groups: build
	go run ./bench/run groups $(ARGS)

## bench-queues: compare delays and filters with RocketMQ, priorities with RabbitMQ, and other topics with an older build (BEFORE=COMMIT)
.PHONY: bench-queues
BEFORE ?= $(call before-issue,34)
bench-queues: build
	$(call build-commit,$(BEFORE),bin/millrace-before-queues)
	go run ./bench/run queues $(ARGS)

## bench-security: compare TLS throughput, the cost of 50,000 ACLs, quotas and stalled TLS handshakes with Kafka
.PHONY: bench-security
bench-security: build
	go run ./bench/run security $(ARGS)

## bench-console: measure the cost of the console and of scrapes, pages with 10,000 topics, HTTP produce, idle memory and binary size
.PHONY: bench-console
bench-console: build
	go run ./bench/run console $(ARGS)

## bench-plot: measure Millrace and Kafka, with and without flushes, and draw docs/images/benchmark.svg; needs an idle machine
.PHONY: bench-plot
bench-plot: build
	go run ./bench/run plot $(ARGS)

## bench-conns: open 10,000 idle and 200 busy connections; check that none is refused and memory stays within its limit
bench-conns: build
	go run ./tools/test/scale/conns $(ARGS)

## bench-partitions: measure startup time, memory and open files with 100,000 mostly empty and with 4,096 written partitions
bench-partitions: build
	go run ./tools/test/scale/partitions $(ARGS)

## bench-compaction: compact 50 million records (5 GB) in 1 GB of memory and verify them (ARGS="--records N --gb X")
bench-compaction: build
	go run ./tools/test/scale/compaction $(ARGS)

## conformance: run the franz-go test suite and compare responses with Apache Kafka's
conformance: build
	go run ./tools/test/conformance $(ARGS)

## conformance-cluster: run the franz-go test suite against three nodes with replication factor 3
.PHONY: conformance-cluster
conformance-cluster: build
	go run ./tools/test/conformance --nodes 3 $(ARGS) kgo

## conformance-secure: run the franz-go test suite with TLS, SCRAM and an authorizer
.PHONY: conformance-secure
conformance-secure: build
	go run ./tools/test/conformance --secure $(ARGS) kgo

## record-authorization: record Apache Kafka's answers for the table test of authorization again
.PHONY: record-authorization
record-authorization:
	go test ./tools/test/authorization -count=1 -run TestEveryAPIIsAuthorizedAsInKafka -record

## lint: run gofmt, the rules for imports, style and documents, go vet, staticcheck, and golangci-lint if it is installed
lint:
	@unformatted=$$(gofmt -l $$(go list -f '{{.Dir}}' ./...)); test -z "$$unformatted" || { echo "$$unformatted"; echo "run make fmt"; exit 1; }
	go test -count=1 ./tools/test/deps
	go vet ./...
	GOFLAGS= go vet ./segment/... ./tools/millrace/...
	cd bench/mqload && GOFLAGS= go vet ./...
	GOFLAGS= go run $(STATICCHECK) -tags uring ./...
	@if command -v golangci-lint >/dev/null; then golangci-lint run --build-tags uring ./...; fi

## fmt: format all Go files
fmt:
	gofmt -w $$(go list -f '{{.Dir}}' ./...)

## check: run the same checks as CI
check: build lint test race-server

## clean: remove build output (keeps the data)
clean:
	rm -rf bin dist
