# Millrace: build, run and test. `make` alone lists the targets and their suites, from the lines that begin with ##.

SHELL := /bin/bash

# The io_uring engine is behind a build tag, and its library needs the linker flag -checklinkname=0. The caller's
# GOFLAGS are kept. Every go command gets -trimpath, so that the program and the tests share compiled packages.
NO_URING := GOFLAGS="$(filter-out -tags=%,$(GOFLAGS)) -trimpath"
export GOFLAGS := $(strip $(GOFLAGS) -trimpath -tags=uring -ldflags=-checklinkname=0)
export CGO_ENABLED ?= 0
# Slow tests have the tag long; see net/runtest. Tests that need other programs have the tag external, or kafka if CI leaves them out.
ALL_TAGS  := -tags=uring,long,external
# lint runs go vet, so the tests need not. The tag is in GOFLAGS for the tests that run go themselves.
WITH_LONG := GOFLAGS="$$GOFLAGS -tags=uring,long"
GO_TEST   := $(WITH_LONG) go test -count=1 -vet=off
RUN_SUITE := go run ./tools/test

PREFIX    ?= /usr/local
CONTAINER ?= docker
DATA_DIR  ?= data
FUZZTIME  ?= 10s
# The commit that the suite upgrade compares with.
FROM      ?= $(shell git describe --tags --abbrev=0 2>/dev/null)

SOURCES     := bench broker docs index net replication segment tools
STATICCHECK := go run honnef.co/go/tools/cmd/staticcheck@v0.8.2

# The steps of `make check`, each as the arguments of make. The limits of 10 s are for a busy machine; the suites' own limits need an
# idle one.
CHECK_STEPS := 'test SUITE=long' 'test SUITE=external' \
	'test SUITE=crash ARGS="--rounds 5 --big-log-limit 10s"' 'test SUITE=diskfull ARGS="--rounds 5"' \
	'test SUITE=clients' 'test SUITE=schemas' 'test SUITE=hostile ARGS="--short 15s --patience 10s"' \
	'test SUITE=cluster ARGS="--seed 1003 --schedules 1"' 'race SUITE=server'

# steps runs the steps in $1 until one fails, and prints how long each took.
steps = times=; for step in $1; do \
		start=$$SECONDS; eval "$(MAKE) --no-print-directory $$step"; status=$$?; \
		times+=$$(printf '\n%5d s  make %s' $$((SECONDS - start)) "$$step"); \
		test $$status = 0 || { times+=' FAILED'; break; }; \
	done; printf '%s\n%5d s  in total\n' "$$times" $$SECONDS; exit $$status

# suite is the recipe in the variable TARGET.SUITE, or $1 if SUITE is not set.
suite = $(if $(SUITE),$(or $($@.$(SUITE)),$(error make $@ has no suite $(SUITE); `make` lists the suites)),$1)

# need puts the programs $1 in the PATH of the commands that follow it on the line.
need = PATH=$$(tools/test/programs.sh $1)
need-external = $(call need,kerberos systemd-analyze curl jq npm)
need-clients  = $(call need,kerberos kcat java) && tools/test/clients/install.sh
file-system   = $(filter ext4 xfs,$(subst =, ,$(ARGS)))
need-mkfs     = $(if $(file-system),$(call need,$(file-system)) &&)

# Privileges are checked while make reads this file, so that nothing is built or fetched in vain.
NEED_ROOT := bench everything helm packages $(addprefix cluster,--everything --secure --busy --benchmark)
NEED_ROOT += $(foreach s,crash diskfull,$sext4 $sxfs)
ifneq ($(shell id -u),0)
ifneq ($(filter $(NEED_ROOT),$(SUITE) $(addprefix $(SUITE),$(ARGS))),)
$(error the suite $(strip $(SUITE) $(ARGS)) needs root)
endif
ifneq ($(filter check diskfull,$(MAKECMDGOALS) $(SUITE)),)
$(if $(shell unshare --map-root-user --mount echo yes),,$(error the suite diskfull needs root or user namespaces))
endif
endif

# build-from builds the commit FROM as bin/millrace-old.
build-from = set -o pipefail; source=$$(mktemp -d) && trap 'rm -rf $$source' EXIT && git archive $(FROM) | tar -x -C $$source && \
	go build -C $$source -buildvcs=false -o $(CURDIR)/bin/millrace-old ./tools/millrace

image-files = tools/release/packages/notices.sh >bin/THIRD-PARTY-NOTICES && tools/release/packages/imageroot.sh bin/image-root

.DEFAULT_GOAL := help
.PHONY: help build run cluster install dist image test check race fuzz conformance bench lint fmt clean

## help: list the targets and suites; ARGS="..." passes flags to a suite, and for most ARGS=--help lists them
help:
	@sed -nE 's/^## ([a-z]+): /make \1\t/p; s/^##   ([a-z-]+): /  SUITE=\1\t/p' $(MAKEFILE_LIST) | awk -F'\t' '{ printf "%-24s %s\n", $$1, $$2 }'

## build: build bin/millrace, which contains the broker and its tools
build:
	@mkdir -p bin
	go build -o bin/millrace ./tools/millrace

## run: start a broker on 127.0.0.1:9092, data in ./data, console on port 9644, schemas on 8081 (ARGS="--set key=value" adds flags)
run: build
	bin/millrace serve --dev --data-dir $(DATA_DIR) --set schema.registry.listener=127.0.0.1:8081 $(ARGS)

## cluster: start three nodes on 127.0.0.1:9092 to 9094, data in ./data-cluster, consoles on ports 9644 to 9646, schemas on 8081 to 8083; Ctrl-C stops them
cluster: build
	bin/millrace local-cluster --schema-port 8081 $(ARGS)

## install: install the binary, unit and man pages under PREFIX, the config in /etc/millrace, and the user (honors DESTDIR)
install:
	@# sudo's PATH often has no go, or an old one, so under sudo the existing binary is installed.
	@if test -n "$$SUDO_USER" -a -x bin/millrace; then echo "installing the existing bin/millrace"; \
		elif command -v go >/dev/null; then $(MAKE) --no-print-directory build; \
		else test -x bin/millrace || { echo "go is not in PATH and bin/millrace does not exist: run make build first"; exit 1; }; fi
	stage=$$(mktemp -d) && trap 'rm -rf $$stage' EXIT && tools/release/packages/stage.sh bin/millrace $$stage && \
		PREFIX=$(PREFIX) DESTDIR=$(DESTDIR) $$stage/install.sh

## dist: build tarballs, debs, rpms, the Helm chart, the Ansible collection and the client commands for macOS and Windows in dist/ (ARCHES=amd64 CLIENTS= builds one)
dist:
	tools/release/packages/dist.sh

## image: build the container image millrace, tagged with the version and as latest (CONTAINER=podman uses Podman)
image: build
	$(image-files)
	BUILDAH_FORMAT=docker $(CONTAINER) build -f Containerfile -t millrace -t millrace:$$(tools/release/packages/version.sh) .

## check: run lint, the suites long, external, clients and schemas, short forms of crash, diskfull, hostile and cluster, and race SUITE=server
# The suites often wait, so lint runs beside them in the idle time.
check:
	@mkdir -p bin; nice -n 19 $(MAKE) --no-print-directory lint >bin/lint.log 2>&1 & \
		($(call steps,$(CHECK_STEPS))); status=$$?; \
		wait $$! || { cat bin/lint.log; exit 1; }; printf '%5d s  with make lint\n' $$SECONDS; exit $$status

# Many tests mostly wait, so more packages run than there are processors. The limit bounds the memory.
packages-at-once = -p $$(($$(nproc) < 7 ? $$(nproc) + 2 : 8))
# test-all is `go test` of all packages, with a line for each package as it finishes and a count at the end.
test-all = go run ./tools/test/progress -vet=off -timeout 30m $(packages-at-once) ./...

# These suites are Go tests, and need no program.
GO_SUITES := long external crash-images simulate explore queue-model authorization

## test: run the Go tests of the core, one use of each feature, and a short form of crash; needs only Go and make
test: $(if $(filter-out $(GO_SUITES),$(SUITE)),build)
	$(call suite,$(plain-test))

define plain-test
@echo "On two cores, the tests take about 9 minutes the first time, 6 after \`make run\`, and seconds if nothing has changed."
@echo "They include a round of kill -9. \`make test SUITE=long\` adds the slow tests, and the unit tests of features and tools."
$(test-all) $(ARGS)
endef

##   long: all Go tests that need only Go, without cached results: also the slow ones, the module bench/mqload and a build without io_uring
define test.long
$(WITH_LONG) $(test-all) -count=1 $(ARGS)
cd bench/mqload && $(GO_TEST) ./...
$(NO_URING) go test -count=1 -tags=long ./segment/uring ./segment/vfs
endef
##   external: the Go tests that need a Kerberos KDC, systemd-analyze, curl, jq, Python or Node
test.external = $(need-external) && tests=$$(tools/test/external.sh) && $(GO_TEST) $(ALL_TAGS) $$tests $(ARGS)
##   crash: kill -9 the broker under load 100 times; check for lost, duplicate or reordered records (with power losses, as root: ARGS="--fs xfs", or ext4)
test.crash = $(need-mkfs) $(RUN_SUITE) crash $(ARGS)
##   crash-images: simulate 100,000 power failures and the failure of every flush (fewer: ARGS="-images 1000 -seed 2")
test.crash-images = $(GO_TEST) ./segment/crashimages -v -timeout 3h -run 'TestCrashImages$$|TestAFlushThatFailsOnceLosesNothing$$' -images 100000 -seed 1 -flush-stride 1 $(ARGS)
##   diskfull: fill and free a 64 MB disk 20 times, with restarts in between; needs root or user namespaces (as root: ARGS="--fs xfs", or ext4)
test.diskfull = $(need-mkfs) $(RUN_SUITE) diskfull $(ARGS)
##   simulate: run the replication protocol through 10,000 fault schedules (trace one: ARGS="-seed 42 -seeds 1")
test.simulate = $(GO_TEST) ./replication/replicationtest -v -timeout 3h -run 'TestSimulation$$' -seeds 10000 -seed 1 $(ARGS)
##   explore: visit every state of the replication protocol in small scopes, also those that are too long for CI
test.explore = $(GO_TEST) ./replication/replicationtest -v -timeout 3h -run 'TestEveryStateOfASmallScope' -long $(ARGS)
##   queue-model: compare queues with a model in 2,000 random histories, then find three planted bugs (replay one: ARGS="-seed N -histories 1")
test.queue-model = $(GO_TEST) ./tools/test/queuemodel -v -timeout 3h -run '_Long$$|Planted' -histories 2000 $(if $(ARGS),$(ARGS),-plant all)
##   cluster: run clusters under load through 20 random schedules of faults, a minute each (replay one: ARGS="--seed N")
test.cluster = $(call need,faults) && $(need-clients) && $(RUN_SUITE) cluster $(ARGS)
##   everything: run three secured nodes with all features under faults for two hours; check for loss and leaks; needs root (shorter: ARGS="--duration 10m")
test.everything = $(call need,faults kerberos) && $(RUN_SUITE) cluster --everything $(ARGS)
##   upgrade: upgrade three nodes under load from FROM=COMMIT (default: the latest tag) or OLD_BIN=PATH, and roll back
define test.upgrade
$(if $(OLD_BIN),,$(if $(FROM),$(build-from),$(error there is no tag to upgrade from; set FROM=COMMIT or OLD_BIN=PATH)))
$(call need,faults) && $(RUN_SUITE) cluster --bin bin/millrace --upgrade-from $(or $(OLD_BIN),bin/millrace-old) $(ARGS)
endef
##   grow: grow and shrink a cluster under load with the tutorial's commands; then again with kills during the moves
test.grow = $(RUN_SUITE) grow $(ARGS)
##   site-loss: kill one of two mirrored clusters under load, fail over and fail back, with kills meanwhile (replay: ARGS="--seed N")
test.site-loss = $(RUN_SUITE) site-loss $(ARGS)
##   tier: run the tests of tiered storage on SeaweedFS, then destroy three nodes under load and restore them (one part: ARGS="--only restore")
test.tier = $(RUN_SUITE) tier $(ARGS)
##   hostile: send the costliest requests of every API to three nodes of 1 GiB, beside a quiet user (some: ARGS="--only Fetch")
test.hostile = $(call need,kerberos) && $(RUN_SUITE) hostile $(ARGS)
##   clients: check that kcat and the Java, Python, Node and Go clients can read each other's records (variants: ARGS="--nodes 3", --tiered, "--security tls,mtls,scram,oauth")
define test.clients
$(client-matrix) $(ARGS)
$(if $(ARGS),,$(client-matrix) --security tls,mtls,scram,oauth,kerberos --only confluent-kafka --phases write,read,access)
endef
client-matrix = $(need-clients) && $(RUN_SUITE) clients
##   schemas: use the schema registry with Confluent's Python serializers, franz-go and KafkaJS, against one node and three (one: ARGS="--nodes 3")
test.schemas = $(call need,npm) && $(RUN_SUITE) schemas $(ARGS)
##   ecosystem: run Kafka Streams, Connect, Flink and other applications against three nodes (one: ARGS="--only flink")
test.ecosystem = $(call need,java mvn) && $(RUN_SUITE) ecosystem $(ARGS)
##   mirror: copy three Kafka nodes through kills, and move applications by the guide (one scenario: ARGS="--only copy")
define test.mirror
$(if $(ARGS),,$(need-clients) && $(GO_TEST) $(ALL_TAGS),kafka ./tools/millrace -run 'TestTheGuide(Moves|Recovers)')
$(need-clients) && $(RUN_SUITE) mirror $(ARGS)
endef
##   authorization: compare the authorization of every API with Apache Kafka's recorded answers (ARGS=-record renews them)
test.authorization = $(GO_TEST) ./tools/test/authorization -run TestEveryAPIIsAuthorizedAsInKafka $(ARGS)
##   console: use the web console in headless Chromium against three nodes
# The suite is a module of its own, and is linted here, because compiling it takes minutes.
define test.console
$(call need,chromium) && go run -C tools/test/browser . --binary $(CURDIR)/bin/millrace $(ARGS)
cd tools/test/browser && go vet . && $(STATICCHECK) .
endef
##   http-api: test the HTTP API against its OpenAPI description with schemathesis (longer: ARGS="--max-examples 500")
test.http-api = tools/test/httpapi/run.sh $(ARGS)
##   monitoring: check the alerts and the dashboard with a real Prometheus that scrapes three secured nodes; needs root or user namespaces (ARGS=--hold keeps them)
test.monitoring = tools/test/monitoring/run.sh $(ARGS)
##   bench: check that millrace bench names arranged limits, compares with Apache Kafka and draws its plots (needs root)
test.bench = tools/test/bench/limits.sh && tools/test/bench/run.sh
##   helm: run the Helm chart on a real Kubernetes through an upgrade, failures and scaling; needs root (one: ARGS=secured)
test.helm = $(image-files) && OLD_BIN=$(OLD_BIN) tools/test/helm/run.sh $(ARGS)
##   packages: install the packages under a real systemd in sandboxes; run the operating guides, the Ansible playbooks, compose.yaml and Testcontainers; needs root
test.packages = CLIENTS= tools/release/packages/dist.sh && $(image-files) && tools/test/packages/run.sh $(ARGS)

## race: run the Go tests, also the slow ones, with the race detector
race:
	$(call need,cc) && $(need-external) && CGO_ENABLED=1 $(GO_TEST) $(ALL_TAGS) -race -timeout 60m -p $$(($$(nproc) + 1)) $(call suite,./...) $(ARGS)

##   server: only the packages of the server and the console that start goroutines, without the longest ones
race.server = -skip '_Long$$' $$(tools/test/goroutine-packages.sh)

## fuzz: run each fuzz target for FUZZTIME (10s)
fuzz:
	@set -e; for dir in $$(grep -rl --include='*_test.go' --exclude-dir='.?*' '^func Fuzz' . | xargs -n1 dirname | sort -u); do \
		for target in $$(grep -ho '^func Fuzz[A-Za-z0-9_]*' $$dir/*_test.go | cut -c6-); do \
			echo "fuzz $$dir $$target"; \
			$(WITH_LONG) go test $$dir -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME); \
		done; \
	done

## conformance: run the franz-go test suite and compare responses with Apache Kafka's (variants: ARGS="--nodes 3 kgo", "--secure kgo", "--tiered kgo")
conformance: build
	$(RUN_SUITE) conformance $(call suite,$(ARGS))

## bench: compare with a warm Apache Kafka for about an hour, and write a report with plots (ARGS=--quick is a smoke test)
bench: build
	$(call suite,$(bench-run))

bench-run = go run ./bench/run $(SUITE) $(ARGS)
##   topics: spread a fixed load over 1 to 10,000 topics; compare with Kafka and RocketMQ
bench.topics = $(bench-run)
##   queues: compare delayed delivery with RocketMQ, and the latency and rate of a work queue with RabbitMQ
bench.queues = $(bench-run)
##   scale: check the cache, 10,000 connections, 200,000 partitions, 30 nodes and a large compaction; the cache needs root (one: ARGS="--only nodes")
bench.scale = go run ./tools/test scale $(ARGS)

## lint: run gofmt, the rules for imports, style and documents, go vet, staticcheck, and golangci-lint if it is installed
lint:
	@unformatted=$$(gofmt -l $(SOURCES)); test -z "$$unformatted" || { echo "$$unformatted"; echo "run make fmt"; exit 1; }
	$(GO_TEST) ./tools/test/deps
	go vet $(ALL_TAGS),kafka,invariants ./...
	$(NO_URING) go vet ./segment/uring ./tools/millrace
	$(NO_URING) go vet -C bench/mqload ./...
	go list -C tools/test/browser -deps . >/dev/null
	$(STATICCHECK) $(ALL_TAGS),kafka,invariants ./...
	@if command -v golangci-lint >/dev/null; then golangci-lint run --build-tags uring,long,external ./...; fi

## fmt: format all Go files
fmt:
	gofmt -w $(SOURCES)

## clean: remove build output (keeps the data)
clean:
	rm -rf bin dist
