# Skylark. `make run` starts a whole system, `make test` checks it.
# giouring links only with -checklinkname=0; it stands behind the tag iouring, so plain `go build ./...` works too.

GO      ?= go
TAGS    ?= iouring
LDFLAGS ?= -s -w -checklinkname=0
GOFLAGS_ALL = -tags '$(TAGS)' -ldflags '$(LDFLAGS)'
# The compiler takes a fifth less time with a lazier collector and one thread, and without the debug information that the linker would drop.
BUILDFLAGS ?= '-toolexec=env GOGC=400 GOMEMLIMIT=1GiB GOMAXPROCS=1' -gcflags=all=-dwarf=false
# The tests and the linters compile with the flags of the build, and so find its packages in Go's cache.
export GOFLAGS := $(shell $(GO) env GOFLAGS) $(BUILDFLAGS) -trimpath
export CGO_ENABLED := 0
PKGS    ?= ./...
DATA    ?= data
FUZZTIME ?= 10s
# faults of `make failover`, and where they come from
ROUNDS  ?= 20
SEED    ?= 1
# the releases that `make failover` upgrades under load
RELEASES ?= e9cae72,0baa829
# the event loops of the interop scenarios: auto, io_uring, epoll or std
REACTOR ?= auto
export REACTOR
# of `make sim` and `make faultsim`: how many seeds; make sim SEED=n runs one again with a trace
SEEDS   ?= 5000
OUT     ?= bench/results/latest
SRC     := $(shell find . -name '*.go' -not -path './test/interop/.work/*' 2>/dev/null) go.mod go.sum internal/ops/keys.tsv \
	internal/buildinfo/VERSION $(shell find tool/internal/console/web -type f)

# The black-box tests below test/.
BLACKBOX = SKYLARK='$(CURDIR)/bin/skylark' $(GO) test -tags interop -vet=off -ldflags=-s -count=1 -v

.PHONY: help rolling-restart console dist deploy-test build run test test-all promises api-promises race fuzz sim faultsim faultsim-mutations contract \
	disk-faults interop interop-clients interop-handover interop-mirror interop-ha interop-controller interop-proxy \
	reference api archives interop-short rotation failover failover-short failover-kills soak soak-short \
	bench compare stall pgo lint lint-js vet-cross clean

build: bin/skylark ## Build bin/skylark

help: ## List the common targets; docs/internals/testing.md has the others
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  %-16s %s\n", $$1, $$2 }' Makefile

# Go's own stamp is missing in a linked work tree and with -buildvcs=false.
bin/skylark: LDFLAGS += -X skylark/internal/buildinfo.commit=$(shell git rev-parse HEAD 2>/dev/null) \
	-X skylark/internal/buildinfo.version=$(or $(VERSION),$(shell git describe --tags --exact-match --dirty 2>/dev/null))
bin/skylark: $(SRC)
	$(GO) build $(GOFLAGS_ALL) -o $@ ./cmd/skylark

run: bin/skylark ## Start a whole system, with its data in ./data
	bin/skylark standalone --data '$(DATA)'

# Archives, packages and images: see docs/manual/install.md.
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
DIST ?= dist
dist: ## Build the archives, packages and images
	GO='$(GO)' TAGS='$(TAGS)' LDFLAGS='$(LDFLAGS)' $(GO) run -C deploy/dist . -root '$(CURDIR)' \
		-out '$(DIST)' -version '$(VERSION)' -platforms '$(PLATFORMS)'

# The files in deploy/, with Prometheus and, if it is there, Helm. As root, DEPLOYFLAGS=-install also installs and purges the deb.
deploy-test: bin/skylark
	$(GO) test -C deploy/dist -vet=off .
	SKYLARK='$(CURDIR)/bin/skylark' $(GO) test -vet=off -tags interop -count=1 -timeout 20m -v \
		./test/deploy $(DEPLOYFLAGS)

# Many tests mostly wait, so four packages run at once even on two cores. The largest can then need more than Go's
# default of 10 minutes. `make test SHORT=` adds the long forms.
SHORT ?= -short
test: ## Run the quick tests; PKGS=./store picks packages
	$(GO) test $(SHORT) -p 4 -timeout 30m -vet=off $(GOFLAGS_ALL) $(PKGS)

# Every suite, with fewer seeds and rounds than the simulations and `make failover` take alone. It goes on after a failure, and a
# missing tool is one. `.ci/run test-all` installs the tools first.
test-all: ## Run every suite, which needs root and more tools
	CI=true $(MAKE) -k -j1 SHORT= SEEDS=200 ROUNDS=8 FUZZTIME=3s DEPLOYFLAGS=-install interop archives failover console \
		rolling-restart RESTART='RollingRestart|ChartRollout' \
		soak-short deploy-test disk-faults faultsim-mutations faultsim sim contract test race promises lint vet-cross lint-js fuzz

# Compatibility with each release: Go API, commands, flags, keys, request codes, HTTP routes and stored data.
promises: api-promises ## Check the compatibility with each release
	$(GO) test -vet=off $(SHORT) $(GOFLAGS_ALL) ./test/promises

api-promises:
	GO='$(GO)' ./test/promises/check-api

# docs/reference, from the declarations of keys and requests. `make lint` fails while it is out of date.
reference: ## Generate docs/reference again
	$(GO) test -vet=off $(GOFLAGS_ALL) -run TestReference ./config ./test/lint -generate

# The list of exported names. Each must be kept for ever, so read the diff.
api: ## Update the list of exported names
	$(GO) test -vet=off $(GOFLAGS_ALL) -run TestExportedNames ./test/lint -generate

# The simulation of a group would take ten minutes with the detector, so it gets a few seeds. `make race SIMULATED=` runs all its
# tests. RACETIME limits the run to that many seconds.
SIMULATED ?= -run ^TestSeeds$$ -seeds 10
race: ## Run the tests with the race detector
	GO='$(GO)' TAGS='$(TAGS)' SIMULATED='$(SIMULATED)' RACETIME='$(RACETIME)' ./scripts/race $(PKGS)

fuzz: ## Fuzz the parsers
	GO='$(GO)' FUZZTIME='$(FUZZTIME)' ./scripts/fuzz

# Three brokers and their controllers on a faulty network: see internal/testkit/faultsim/group.
sim: ## Simulate a replica group under faults; SEED=n runs one seed
ifneq ($(origin SEED),command line)
	$(GO) test ./internal/testkit/faultsim/group -count=1 -timeout 60m -seeds $(SEEDS)
else
	$(GO) test ./internal/testkit/faultsim/group -count=1 -v -run TestSeeds -seeds 1 -seed $(SEED) -show
endif

# A whole broker on a faulty disk and clock: see internal/testkit/faultsim.
faultsim:
ifneq ($(origin SEED),command line)
	$(GO) test ./internal/testkit/faultsim -count=1 -timeout 60m -seeds $(SEEDS)
else
	$(GO) test ./internal/testkit/faultsim -count=1 -v -seeds 1 -seed $(SEED)
endif

# Each seed gives the largest messages to another of the seven kinds of topic; `make race` runs the first.
contract:
	$(GO) test -vet=off -count=1 -timeout 30m ./test/contract -seeds 8
	$(GO) test -vet=off -count=1 -timeout 30m ./test/contract -seeds 8 -quorum

faultsim-mutations:
	GO='$(GO)' ./scripts/faultsim-mutations

# Tiered storage against MinIO ($MINIO, or minio in the PATH), and the takeover of Java's compacted and tiered files.
archives: bin/skylark
	$(BLACKBOX) -timeout 15m -run '$(RUN)' ./test/archives

# The console in headless Chromium, against Skylark and against Java's servers.
console: bin/skylark ## Test the console in Chromium
	SKYLARK='$(CURDIR)/bin/skylark' $(GO) test -C test/console -vet=off -count=1 -timeout 30m -v .

# A write error on ext4, a full btrfs volume, and bad sectors on those and XFS, all on loop devices. Needs root.
disk-faults:
	$(BLACKBOX) -run TestDisk ./test/crash

# Real clients, takeovers from Java, and groups with Java's brokers and controllers.
interop: interop-handover interop-clients interop-mirror interop-ha interop-controller interop-proxy ## Test with real clients and RocketMQ servers

interop-clients: bin/skylark
	SKYLARK='$(CURDIR)/bin/skylark' ./test/interop/run

interop-handover interop-mirror interop-ha interop-controller interop-proxy: interop-%: bin/skylark
	$(BLACKBOX) -timeout 60m ./test/$*

# The items of `make interop` that test/rotation.txt names "always".
interop-short: bin/skylark
	SKYLARK='$(CURDIR)/bin/skylark' GO='$(GO)' ./scripts/rotation -s clients sdks takeovers ha controller proxy

# The short form of the interop tests, the fuzzers and the mutations, and one more item of each that the commit picks.
COMMIT ?= HEAD
rotation: bin/skylark
	SKYLARK='$(CURDIR)/bin/skylark' GO='$(GO)' ./scripts/rotation -c '$(COMMIT)'

# Processes in network namespaces that are killed, stopped, cut off, slowed down and run out of disk, under load. Root and
# iproute2; about 40 s a round.
failover: bin/skylark
	$(BLACKBOX) -timeout 60m ./test/failover -rounds $(ROUNDS) -seed $(SEED) -release $(RELEASES)

# The same with one round; about three minutes.
failover-short: bin/skylark
	$(BLACKBOX) -timeout 10m ./test/failover -rounds 1 -seed $(SEED) -release $(RELEASES)

# The production guide's cluster under load while hosts, links and disks fail; see docs/internals/testing.md.
DURATION ?= 1h
TIER     ?= false
SOAK      = $(BLACKBOX) -run TestSoak ./test/failover -seed $(SEED) -tier=$(TIER)
soak: bin/skylark ## Run the production guide's cluster under faults for an hour
	$(SOAK) -timeout 0 -soak $(DURATION) -keep '$(CURDIR)/bin/soak' -out '$(CURDIR)/bin/soak.md' $(SOAKFLAGS)

# Three of its faults. Outages are reported without the limit of 5 s, which a busy machine would exceed.
soak-short: bin/skylark
	$(SOAK) -timeout 15m -soak 1s -outage 0 -only 'kill host;long absence;replace disk'

# Planned stops under default clients: of the guide's hosts, and with RESTART=ChartRollout of the chart's pods.
RESTART ?= RollingRestart
rolling-restart: bin/skylark
	$(BLACKBOX) -timeout 20m -run '$(RESTART)' ./test/failover -restart $(SOAKFLAGS)

# The time of failover of our brokers and controllers beside that of Java's; the table is in bin/failover-kills.md.
failover-kills: bin/skylark
	$(BLACKBOX) -timeout 60m -run TestKills ./test/failover -kills $(ROUNDS) -out '$(CURDIR)/bin/failover-kills.md'

# Every stage alone, then a short suite against the built broker; the report is in OUT. BENCHFLAGS are those of
# `skylark bench suite`, TARGETS further brokers to compare with, as its --targets has them.
# PKGS, BENCH and BENCHTIME choose the microbenchmarks; an empty PKGS leaves them out.
STAGES = $(if $(filter file,$(origin PKGS)),$(patsubst %,./%/...,codec reactor zerocopy store filter client broker) ./bench,$(PKGS))
bench: SHELL := bash
bench: bin/skylark ## Run the benchmarks
	mkdir -p '$(OUT)'
	$(if $(STAGES),set -o pipefail; $(GO) test $(GOFLAGS_ALL) -run '^$$' -bench '$(or $(BENCH),.)' -benchmem \
		-benchtime $(or $(BENCHTIME),0.2s) -timeout 30m $(STAGES) | tee '$(OUT)/micro.txt')
	bin/skylark bench suite --start 'skylark=$(CURDIR)/bin/skylark' $(if $(TARGETS),--targets '$(TARGETS)') --out '$(OUT)' \
		$(if $(STAGES),--micro '$(OUT)/micro.txt') $(or $(BENCHFLAGS),--scale 0.2 --rounds 1)

# Skylark beside RocketMQ and Kafka from Maven; rewrites the tables and charts of docs/manual/performance.md.
# COMPAREFLAGS='-duration 30s' shortens the latency curves, and PARTS picks among the parts that scripts/compare lists.
compare: bin/skylark
	GO='$(GO)' ./scripts/compare $(COMPAREFLAGS)

# The broker's private memory and its service to a healthy client while 2,000 connections stall or a search runs;
# about 5 minutes.
stall: bin/skylark
	SKYLARK='$(CURDIR)/bin/skylark' $(GO) test -run '^$$' -bench . -benchtime 1x ./test/stall

# Makes cmd/skylark/default.pgo anew from a mixed load and compares the build with it and the one without.
pgo:
	GO='$(GO)' TAGS='$(TAGS)' LDFLAGS='$(LDFLAGS)' ./scripts/pgo

lint: ## Run the formatter check, go vet and the linters
	@out=$$(gofmt -l $$(git ls-files '*.go' | grep -v /testdata/)); [ -z "$$out" ] || { echo "not gofmt-ed:"; echo "$$out"; exit 1; }
	$(GO) vet -tags '$(TAGS) interop' ./...
	CGO_ENABLED=1 $(GO) vet -race -tags '$(TAGS) pebblegozstd' ./... # files for the race detector build too
	$(GO) tool staticcheck -tags '$(TAGS) interop' ./...
	check=$$($(GO) tool -n staticcheck) && (cd test/console && $(GO) vet . && "$$check" .) && \
		cd deploy/dist && $(GO) vet . && "$$check" .
	$(GO) test -vet=off $(GOFLAGS_ALL) ./test/lint ./config
	./scripts/faultsim-mutations -c

lint-js: .ci/js/node_modules/.package-lock.json ## Check new JavaScript with ESLint and tsc; needs Node.js
	.ci/js/check

.ci/js/node_modules/.package-lock.json: .ci/js/package.json .ci/js/package-lock.json
	cd .ci/js && npm ci --no-audit --no-fund

# `make lint` checks only the types of these platforms, which needs no compiler.
vet-cross:
	GOOS=darwin GOARCH=arm64 $(GO) vet -gcflags='all=-dwarf=false -N -l' ./...
	GOOS=linux GOARCH=arm64 $(GO) vet -gcflags='all=-dwarf=false -N -l' ./...

clean: ## Remove bin and dist
	rm -rf bin dist
