# Commands for contributors and CI, the fastest first.
.PHONY: help test test-fast tools sim lint fmt crds docs chart image bench fuzz dev

CARGO ?= cargo
# The Kubernetes version for the tests, if not the one in tests/tools/kubernetes/go.mod.
export KUBE_VERSION ?=

help: ## Show this list
	@grep -E '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## /\t/'

test: ## Run all tests; without `make tools`, those that need real servers are skipped
	@status=0; CARGO=$(CARGO) tests/tools/cargo-test.sh --workspace --all-features --no-fail-fast || status=$$?; \
		tests/tools/vectors.sh; tests/tools/build.sh missing || [ $$status != 0 ] || status=1; exit $$status

test-fast: ## Run the tests that need no real servers: core, rendering, embedded API server, simulation
	@CARGO=$(CARGO) TEST_BED=off tests/tools/cargo-test.sh --workspace --all-features --no-fail-fast --lib --bins \
		--test decisions --test definitions --test errors --test golden --test properties --test packages --test causes \
		--test behaviour --test crds --test disk --test faults --test limits --test reads --test writes --test simulation

tools: ## Build the real servers and tools for the tests, once (needs Go); KUBE_VERSION=1.35.4 selects another Kubernetes
	@tests/tools/build.sh

# The build of `make test` is reused. PROFILE=release takes a quarter of an hour to build, and runs four times as fast.
sim: ## Simulate SEEDS seeds (100) from FROM (0) for at most LIMIT seconds, or one SEED with its TRACE; STORY=fleet or rollouts selects one story
	$(CARGO) test --profile $(or $(PROFILE),test) --workspace --all-features --test simulation -- --ignored --exact many_seeds --nocapture

lint: ## Check formatting, lints and the links of doc comments; warnings are errors
	$(CARGO) fmt --all --check
	@for module in $$(git ls-files '*/main.go' | xargs -n1 dirname); do \
		(cd $$module && go vet . && test -z "$$(gofmt -l .)") || { echo "go vet or gofmt fails in $$module" >&2; exit 1; }; done
	@tests/tools/web/lint.sh
	$(CARGO) clippy --workspace --all-targets --all-features -- -D warnings
	$(CARGO) clippy -p solar-controller --no-default-features -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --all-features --no-deps

fmt: ## Format the code
	$(CARGO) fmt --all

crds: ## Generate crds/ from the Rust types, and update the Helm chart
	$(CARGO) run -q -- crds --output-dir crds
	$(CARGO) run -q -- crds --packages --output-dir crds/packages
	$(MAKE) chart

docs: ## Generate the reference pages in docs/ from the code
	$(CARGO) run -q -- reference --output-dir docs

CHART := deploy/helm/solar-controller
chart: ## Copy the CRDs, the alerts and the dashboard into the Helm chart, and update its README
	rm -rf $(CHART)/files
	mkdir $(CHART)/files
	cp -R crds $(CHART)/files
	cp deploy/monitoring/prometheus-rule.yaml deploy/monitoring/dashboard.json $(CHART)/files
	UPDATE_DOCS=1 $(CARGO) test -q --workspace --all-features --test run -- the_readme_of_the_chart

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

bench: ## Run the benchmarks: start of `dev`, one chart, a kpt package, packages in a cluster, idle actors, a fleet, reports, stages, discovery, applications, hostile input, export and import, ui, memory of the cache
	MIMALLOC_PURGE_DELAY=0 $(CARGO) bench --workspace --all-features
	$(CARGO) test --workspace --all-features --test consumers -- with_an_agent --nocapture

fuzz: ## Run each fuzz target for SECONDS_EACH seconds (60); needs a C++ compiler
	@CARGO=$(CARGO) tests/fuzz/run.sh

dev: ## Run the controller, an API server and a registry in one process
	$(CARGO) run -- dev
