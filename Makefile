# Commands for contributors and CI, the fastest first.
.PHONY: help tables check test full test-fast test-build program tools sim digests mutants semver lint lint-rest fmt crds docs chart image bench fuzz real-node dev

CARGO ?= cargo
# The Kubernetes version for the tests, if not the one in tests/tools/kubernetes/go.mod.
export KUBE_VERSION ?=
export CARGO_INCREMENTAL ?= 1
export RUSTC_WRAPPER ?= $(CURDIR)/tests/tools/rustc.sh
TARGET_DIR := $(abspath $(or $(CARGO_TARGET_DIR),target))
# Another selection of packages has other features, and compiles the dependencies again.
EVERYTHING := --workspace --all-features

help: ## Show this list
	@grep -E '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## /\t/'

tables: ## Run the tests of the decisions in solar-core; ONLY=TEXT selects them by name
	$(CARGO) test --quiet --profile dev --package solar-core --lib --test decisions -- $(ONLY)

check: lint ## Lint, and run the tests that a change can have affected, except those that need real servers
	@CARGO=$(CARGO) TEST_BED=off PASSED=$(TARGET_DIR)/tmp/passed tests/tools/cargo-test.sh $(EVERYTHING) --no-fail-fast --tests

test: ## Run all tests; without `make tools`, those that need real servers are skipped
	@status=0; CARGO=$(CARGO) tests/tools/cargo-test.sh $(EVERYTHING) --no-fail-fast || status=$$?; \
		tests/tools/vectors.sh; tests/tools/build.sh missing || [ $$status != 0 ] || status=1; exit $$status

full: ## Run every check, with the real Flux and SEEDS new seeds (2000); needs helm-controller on the PATH
	@command -v helm-controller >/dev/null || { echo 'helm-controller is missing: put it on the PATH' >&2; exit 1; }
	$(MAKE) tools
	$(MAKE) lint lint-rest semver
	CI=true $(MAKE) test
	$(MAKE) sim SEEDS=$(or $(SEEDS),2000) FROM=$(or $(FROM),$(shell date +%s))

test-build:
	$(CARGO) test $(EVERYTHING) --no-run --quiet

test-fast: ## Run the tests that need no real servers: core, rendering, embedded API server, simulation
	@CARGO=$(CARGO) TEST_BED=off tests/tools/cargo-test.sh $(EVERYTHING) --no-fail-fast --lib --bins \
		--test decisions --test definitions --test errors --test golden --test properties --test packages --test causes \
		--test behaviour --test crds --test disk --test faults --test limits --test reads --test writes --test simulation

tools: ## Build the real servers and tools for the tests, once (needs Go); KUBE_VERSION=1.35.4 selects another Kubernetes
	@tests/tools/build.sh

# The build of `make test` is reused. PROFILE=release takes a quarter of an hour to build, and runs faster.
sim: ## Simulate SEEDS seeds (100) from FROM (0) for at most LIMIT seconds, or one SEED with its TRACE; STORY selects one story
	$(CARGO) test --profile $(or $(PROFILE),test) $(EVERYTHING) --test simulation -- --ignored --exact many_seeds --nocapture

digests: ## Print a digest of the controller's writes for each known seed, and for SEEDS (300) others of each STORY
	@$(CARGO) test --quiet --profile $(or $(PROFILE),test) $(EVERYTHING) --test simulation -- --ignored --exact digests --nocapture

mutants: ## Check that the tables notice each change of a rule for holds and removals; needs cargo-mutants
	$(CARGO) mutants --profile dev --package solar-core --file 'crates/solar-core/src/target/next/*.rs' --cargo-arg=--lib -- -- target::next

RELEASED ?= b4286686
# Without a shared folder, the dependencies are compiled again for each crate, and for each of its two versions.
semver: export CARGO_BUILD_BUILD_DIR := $(TARGET_DIR)/semver-build
semver: ## Compare the library crates with the commit RELEASED; skipped without cargo-semver-checks
	@if $(CARGO) semver-checks --version >/dev/null 2>&1; then \
		$(CARGO) semver-checks --baseline-rev $(RELEASED) --release-type minor \
			$$(git ls-tree --name-only $(RELEASED):crates | grep -vx solar-core | sed 's/^/--package /'); \
		else echo 'skipped: cargo-semver-checks is missing, so the library crates are not compared' >&2; fi

lint: ## Check formatting and lints; warnings are errors
	$(CARGO) fmt --all --check
	@for module in $$(git ls-files '*/main.go' | xargs -n1 dirname); do \
		(cd $$module && go vet . && test -z "$$(gofmt -l .)") || { echo "go vet or gofmt fails in $$module" >&2; exit 1; }; done
	@tests/tools/web/lint.sh
	@if command -v shellcheck >/dev/null; then shellcheck -x -S warning .ci/run $$(git ls-files '*.sh') tests/real-node/guest/boot tests/real-node/guest/init; \
		else echo 'skipped: shellcheck is missing, so the scripts are not checked' >&2; fi
	$(CARGO) clippy --workspace --all-targets --all-features -- -D warnings

lint-rest: ## Check the build without default features, and the links of doc comments
	$(CARGO) clippy -p solar-controller --no-default-features -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc $(EVERYTHING) --no-deps

fmt: ## Format the code
	$(CARGO) fmt --all

# The program as the tests build it.
PROGRAM := $(TARGET_DIR)/debug/solar-controller
program:
	$(CARGO) test $(EVERYTHING) --no-run --quiet --test run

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
	UPDATE_DOCS=1 $(CARGO) test -q $(EVERYTHING) --test run -- the_readme_of_the_chart

# docker, podman, or crane, which needs no container engine.
CONTAINER_TOOL ?= $(firstword $(foreach tool,docker podman,$(if $(shell command -v $(tool)),$(tool))) crane)
image: ## Build the image and push it: make image IMAGE=registry.example.com/platform/solar-controller:0.1.0
	@case '$(IMAGE)' in *[.:]*/* | localhost/*) ;; *) \
		echo 'Set IMAGE to a name in your registry, such as registry.example.com/platform/solar-controller:0.1.0' >&2; exit 2 ;; esac
ifeq ($(CONTAINER_TOOL),crane)
	@command -v crane >/dev/null || tests/tools/build.sh build crane
	$(CARGO) build --profile dist --locked --package solar-controller --no-default-features --features otlp
	deploy/image.sh '$(or $(CARGO_TARGET_DIR),target)/dist/solar-controller' '$(IMAGE)'
else
	$(CONTAINER_TOOL) build --file deploy/Dockerfile --tag '$(IMAGE)' .
	$(CONTAINER_TOOL) push '$(IMAGE)'
endif

bench: ## Run the benchmarks: start of `dev`, one chart, a kpt package, packages in a cluster, idle actors, a fleet, reports, stages, discovery, applications, hostile input, export and import, build, plan, ui, memory of the cache
	MIMALLOC_PURGE_DELAY=0 $(CARGO) bench $(EVERYTHING)
	$(CARGO) test $(EVERYTHING) --test consumers -- with_an_agent --nocapture

fuzz: ## Run each fuzz target for SECONDS_EACH seconds (60); needs a C++ compiler
	@CARGO=$(CARGO) tests/fuzz/run.sh

real-node: program tools ## Try rollouts with a real kubelet in an emulated guest; RECORD=1 also writes the fixtures of solar-report
	@SOLAR_CONTROLLER=$(PROGRAM) tests/real-node/run.sh

dev: ## Run the controller, an API server and a registry in one process
	$(CARGO) run -- dev
