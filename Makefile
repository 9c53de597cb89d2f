# node lab: set-up, runs and checks. `make` alone lists the targets.
.DEFAULT_GOAL := help
.PHONY: help setup packages run article summary test e2e lint confirm-k3s clean

PYTHON ?= python3
VERSIONS ?= v1.37.1
STAGES ?= class,kernel,quota,cpu,eviction
GATE_LEG ?= v1.37.1:PodLevelResourcesFixKubeletQOSClass=false
# Folder of results; more words for `lab run` and for pytest.
RESULTS ?= results
RUN_FLAGS ?=
PYTEST_FLAGS ?=
# Folder with Kubernetes binaries; without one they are downloaded or built.
ARTIFACTS ?= $(or $(LAB_ARTIFACTS),$(if $(wildcard ../shared/kubernetes),$(CURDIR)/../shared/kubernetes))
ifneq ($(ARTIFACTS),)
export LAB_ARTIFACTS := $(ARTIFACTS)
endif

BIN := .venv/bin
# Compilers are for Linux as a program, which is built once where there is neither KVM nor a folder of binaries.
PACKAGES := bc bison debian-archive-keyring e2fsprogs fakeroot flex gcc git libc6-dev libvdeplug-slirp mmdebstrap \
	openssh-client python3-venv qemu-system-x86 qemu-utils uidmap vdeplug xz-utils

help: ## list the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## /  make \1: /p' Makefile

setup: packages .venv/.tools ## Debian packages that are missing, and .venv with the lab and the tools of its developers

# Only what is missing is installed: without root one can go on once an administrator has done it.
packages:
	@missing=$$(for each in $(PACKAGES); do dpkg --status $$each >/dev/null 2>&1 || echo $$each; done); \
	[ -z "$$missing" ] || { \
		echo "setup: installing Debian packages:" $$missing; \
		as_root=$$([ "$$(id -u)" -eq 0 ] || echo sudo); \
		$$as_root apt-get update -qq; \
		DEBIAN_FRONTEND=noninteractive $$as_root apt-get install -yqq --no-install-recommends $$missing; \
	}

.venv/.installed: pyproject.toml | packages
	$(PYTHON) -m venv .venv
	$(BIN)/pip install --quiet --disable-pip-version-check --editable '.[run]'
	@touch $@

.venv/.tools: .venv/.installed
	$(BIN)/pip install --quiet --disable-pip-version-check --editable '.[dev]'
	@touch $@

run: packages .venv/.installed ## the finding in minutes: v1.37.1 with the fix and without it, each stage once; counts for no summary
	$(BIN)/lab run --quick --stages $(STAGES) --versions $(VERSIONS) --gate-leg $(GATE_LEG) \
		--results $(RESULTS) $(RUN_FLAGS)
	@echo 'Next: `make article` measures all versions, three times each, into $(RESULTS)/. Your own pod: $(BIN)/lab try POD.yaml'

article: packages .venv/.installed ## the whole measurement: all versions, three times each, into results/; 20 to 40 minutes
	$(BIN)/lab run --preset article --results $(RESULTS) $(RUN_FLAGS)

summary: packages .venv/.installed ## summary.md anew from stored results
	$(BIN)/lab summary --results $(RESULTS)

test: setup ## everything but the long runs, on real nodes too
	$(BIN)/pytest $(PYTEST_FLAGS)

e2e: setup ## the long runs: all stages on a node, a killed run, machines with a stand-in for k3s, QEMU, API servers
	$(BIN)/pytest -m e2e $(PYTEST_FLAGS)

lint: setup ## ruff, mypy, the import order and shellcheck
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy
	$(BIN)/lint-imports --no-cache
	$(BIN)/shellcheck --severity=warning node-scripts/*.sh lab/nodes/*.sh lab/nodes/local/*.sh tests/e2e/*.sh .ci/run

confirm-k3s: setup ## on a droplet (HOST=user@addr: there): what docs/k3s.md takes from k3s's sources; costs money
	LAB=$(CURDIR)/$(BIN)/lab sh tests/e2e/confirm_k3s.sh

clean: ## remove .venv and the tools' caches
	rm -rf .venv .mypy_cache .ruff_cache .pytest_cache .hypothesis .ci/cache *.egg-info build
