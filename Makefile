# Commands for contributors and CI, the fastest first.
.PHONY: help tables check test test-simulated test-system test-all full test-build program tools sim digests mutants lint lint-rest fmt crds docs chart image bench fuzz real-node dev

CARGO ?= cargo
# The Kubernetes version for the tests, if not the one in tests/tools/kubernetes/go.mod.
export KUBE_VERSION ?=
export RUSTC_WRAPPER ?= $(CURDIR)/tests/tools/rustc.sh
TARGET_DIR := $(abspath $(or $(CARGO_TARGET_DIR),target))
# Another selection of packages has other features, and compiles the dependencies again.
EVERYTHING := --workspace --all-features
# One build serves all tiers and the simulation. PROFILE=release takes a quarter of an hour to build, and runs faster.
ALL_TIERS := --profile $(or $(PROFILE),optimized) $(EVERYTHING)
# Build scripts read a variable of this name.
unexport PROFILE
TIER = CARGO=$(CARGO) LOG='$(TARGET_DIR)/tmp/$@.log' tests/tools/cargo-test.sh $(ALL_TIERS) --no-fail-fast
# Cargo itself succeeds if ONLY selects no test.
SELECTED = CARGO=$(CARGO) tests/tools/cargo-test.sh
tables lint: export CARGO_INCREMENTAL ?= 1

help: ## Show this list
	@grep -E '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## /\t/'

tables: ## Run the tests of the decisions in solar-core; ONLY=TEXT selects them by name
	$(if $(ONLY),$(SELECTED),$(CARGO) test --quiet) --package solar-core --lib --test decisions -- $(ONLY)

test: ## Run the quick tier, as `cargo test` does; PROFILE=optimized uses the build of the other tiers
ifdef PROFILE
	@$(TIER) -- --skip simulated:: --skip system:: $(ONLY)
else ifdef ONLY
	@$(SELECTED) --no-fail-fast -- $(ONLY)
else
	$(CARGO) test --no-fail-fast -- --quiet
endif

check: lint test ## Lint, and run the quick tier

test-simulated: ## Run the simulated tier: the whole controller in virtual time, and the known seeds
	@$(TIER) --tests -- $(or $(ONLY),simulated::)

# GOGC saves the real servers most of their garbage collections.
test-system: ## Run the system tier: processes and real servers; without `make tools`, many tests are skipped
	@status=0; GOGC=$(or $(GOGC),400) RUST_TEST_THREADS=$(or $(RUST_TEST_THREADS),4) $(TIER) --tests -- $(or $(ONLY),system::) || status=$$?; \
		tests/tools/vectors.sh; tests/tools/build.sh missing || [ $$status != 0 ] || status=1; exit $$status

test-all: test-build ## Run all three tiers, or with ONLY=TEXT the tests of any tier that have it in their names
	@$(MAKE) --no-print-directory -j1 --keep-going PROFILE=$(or $(PROFILE),optimized) $(if $(ONLY),,test test-simulated) test-system

full: ## Run every check, with the real Flux and 15 minutes of fresh seeds; needs helm-controller on the PATH
	@command -v helm-controller >/dev/null || { echo 'helm-controller is missing: put it on the PATH' >&2; exit 1; }
	$(MAKE) tools
	$(MAKE) lint lint-rest tables
	CI=true $(MAKE) test-all
	$(MAKE) sim

test-build:
	$(CARGO) test $(ALL_TIERS) --no-run --quiet

tools: ## Build the real servers and tools for the tests, once (needs Go); KUBE_VERSION=1.35.4 selects another Kubernetes
	@tests/tools/build.sh

sim: ## Simulate fresh seeds for LIMIT seconds (900), or SEEDS seeds from FROM (0), or one SEED with its TRACE; STORY selects one story
	$(if $(SEEDS),,FROM=$(or $(FROM),$(shell date +%s)000) LIMIT=$(or $(LIMIT),900)) \
		$(CARGO) test $(ALL_TIERS) --test simulation -- --ignored --exact simulated::many_seeds --nocapture

digests: ## Print a digest of the controller's writes for each known seed, and for SEEDS (300) others of each STORY
	@$(CARGO) test --quiet $(ALL_TIERS) --test simulation -- --ignored --exact simulated::digests --nocapture

mutants: ## Check that the tables notice each change of a rule for holds and removals; needs cargo-mutants
	$(CARGO) mutants --profile dev --package solar-core --file 'crates/model/solar-core/src/targets/next/*.rs' --cargo-arg=--lib -- -- targets::next

lint: ## Check formatting and lints; warnings are errors
	$(CARGO) fmt --all --check
	@command -v go >/dev/null || [ "$${CI:-}" = true ] || { echo 'skipped: Go is missing, so its code is not checked' >&2; exit; }; \
		for module in $$(git ls-files '*/main.go' | xargs -n1 dirname); do \
		(cd $$module && go vet . && test -z "$$(gofmt -l .)") || { echo "go vet or gofmt fails in $$module" >&2; exit 1; }; done
	@tests/tools/web/lint.sh
	@if command -v shellcheck >/dev/null; then shellcheck -x -S warning .ci/run $$(git ls-files '*.sh') tests/real-node/guest/boot tests/real-node/guest/init; \
		else echo 'skipped: shellcheck is missing, so the scripts are not checked' >&2; fi
	$(CARGO) clippy --workspace --all-targets --all-features -- -D warnings

lint-rest: ## Check the build without default features, the quick tier alone, and the links of doc comments
	$(CARGO) clippy --tests -- -D warnings
	$(CARGO) clippy -p solar-controller --no-default-features -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc $(EVERYTHING) --no-deps

fmt: ## Format the code
	$(CARGO) fmt --all

PROGRAM := '$(TARGET_DIR)/debug/solar-controller'
program:
	$(CARGO) build --quiet --bin solar-controller

crds: program ## Generate crds/ from the Rust types, and update the Helm chart
	$(PROGRAM) crds --output-dir crds
	$(PROGRAM) crds --packages --output-dir crds/packages
	$(MAKE) chart

docs: program ## Generate the reference pages in docs/ from the code
	$(PROGRAM) reference --output-dir docs

CHART := deploy/helm/solar-controller
chart: ## Copy the CRDs, the alerts and the dashboard into the Helm chart, and update its README
	rm -rf $(CHART)/files
	mkdir $(CHART)/files
	cp -R crds $(CHART)/files
	cp deploy/monitoring/prometheus-rule.yaml deploy/monitoring/dashboard.json deploy/checks/checks.yaml $(CHART)/files
	UPDATE_DOCS=1 $(CARGO) test -q $(ALL_TIERS) --test main -- the_readme_of_the_chart

# Only the command line sets these two, because many CI systems have variables with their names.
STAGE :=
# The machines that run the image, separated by commas. It is not that of this machine, because a Mac builds for clusters, too.
PLATFORM := linux/amd64
# docker, podman, or crane, which needs no container engine.
CONTAINER_TOOL ?= $(firstword $(foreach tool,docker podman,$(if $(shell command -v $(tool)),$(tool))) crane)
COMMA := ,
BUILD_IMAGE = --file deploy/Dockerfile --platform '$(PLATFORM)' $(if $(STAGE),--target $(STAGE) )--build-arg SOLAR_BUILD_COMMIT=$(SOLAR_BUILD_COMMIT)
image: export SOLAR_BUILD_COMMIT ?= $(shell git rev-parse HEAD 2>/dev/null)
image: ## Build the image and push it: make image IMAGE=registry.example.com/platform/solar-controller:0.1.0; STAGE=pipeline builds the one for pipelines, and PLATFORM=linux/amd64,linux/arm64 one for both
	@case '$(IMAGE)' in *[.:]*/* | localhost/*) ;; *) \
		echo 'Set IMAGE to a name in your registry, such as registry.example.com/platform/solar-controller:0.1.0' >&2; exit 2 ;; esac
ifeq ($(CONTAINER_TOOL),crane)
	@test -z '$(STAGE)' || { echo 'STAGE=$(STAGE) needs docker or podman' >&2; exit 2; }
	@test '$(PLATFORM)' = "linux/$$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')" || \
		{ echo "PLATFORM=$(PLATFORM) needs docker or podman, because this machine is $$(uname -m)" >&2; exit 2; }
	@command -v crane >/dev/null || tests/tools/build.sh build crane
	$(CARGO) build --profile dist --locked --package solar-controller --no-default-features --features otlp
	deploy/image.sh '$(or $(CARGO_TARGET_DIR),target)/dist/solar-controller' '$(IMAGE)'
else ifeq ($(findstring $(COMMA),$(PLATFORM)),)
	$(CONTAINER_TOOL) build $(BUILD_IMAGE) --tag '$(IMAGE)' .
	$(CONTAINER_TOOL) push '$(IMAGE)'
else ifeq ($(notdir $(CONTAINER_TOOL)),podman)
	@# A build adds to an existing list.
	@$(CONTAINER_TOOL) manifest rm '$(IMAGE)' >/dev/null 2>&1 || true
	$(CONTAINER_TOOL) build $(BUILD_IMAGE) --manifest '$(IMAGE)' .
	$(CONTAINER_TOOL) manifest push --all '$(IMAGE)' 'docker://$(IMAGE)'
else
	$(CONTAINER_TOOL) buildx build $(BUILD_IMAGE) --tag '$(IMAGE)' --push .
endif

bench: ## Run the benchmarks: start of `dev`, one chart, a kpt package, packages in a cluster, idle actors, a fleet, reports, stages, discovery, applications, hostile input, export and import, build, plan, ui, memory of the cache
	MIMALLOC_PURGE_DELAY=0 $(CARGO) bench $(EVERYTHING)
	$(CARGO) test $(ALL_TIERS) --test main -- with_an_agent --nocapture

fuzz: ## Run each fuzz target for SECONDS_EACH seconds (60); needs a C++ compiler
	@CARGO=$(CARGO) tests/fuzz/run.sh

real-node: test-build tools ## Try rollouts with a real kubelet in an emulated guest; RECORD=1 also writes the fixtures of solar-report
	@SOLAR_CONTROLLER='$(TARGET_DIR)/optimized/solar-controller' tests/real-node/run.sh

dev: ## Run the controller, an API server and a registry in one process
	$(CARGO) run -- dev
