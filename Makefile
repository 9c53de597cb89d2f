# node lab: setup, runs and checks. Run `make` to list the targets.
# macOS has GNU Make 3.81, so this file uses no newer syntax.
.DEFAULT_GOAL := help
.PHONY: help setup packages test-packages venv-package run article experiments summary test test-fast e2e lint mutate confirm-k3s constraints clean

# Any Python can run this. Its version is `requires-python` in pyproject.toml.
CHECK_PYTHON := import sys; sys.version_info >= (3, 15) or sys.exit("%s is Python %s, but the lab needs 3.15 or later: \
	install python3.15 (see docs/how-to/install.md), or name another, as in make %s PYTHON=PATH" \
	% (sys.argv[1], sys.version.split()[0], sys.argv[2]))
check-python = $(1) -c '$(CHECK_PYTHON)' '$(1)' '$(MAKECMDGOALS)'
PYTHON ?= $(shell ! $(call check-python,python3) 2>/dev/null && $(call check-python,python3.15) 2>/dev/null \
	&& echo python3.15 || echo python3)
VERSIONS ?= v1.37.1
STAGES ?= class,kernel,quota,cpu,eviction
GATE_LEG ?= v1.37.1:PodLevelResourcesFixKubeletQOSClass=false
# Results directory, and extra arguments for `lab run` and pytest.
RESULTS ?= results
RUN_FLAGS ?=
PYTEST_FLAGS ?=
# Areas or modules for `make mutate`, such as `timeline` or `lab.claims.judge`. If unset, all of them.
MUTATE ?=
# Directory of Kubernetes binaries. If unset, they are downloaded or built.
ARTIFACTS ?= $(LAB_ARTIFACTS)
ifneq ($(ARTIFACTS),)
export LAB_ARTIFACTS := $(ARTIFACTS)
endif

# Otherwise every worker of pytest compiles all tests, and each of hundreds of starts of `lab` compiles the lab.
unexport PYTHONDONTWRITEBYTECODE

BIN := .venv/bin
INSTALL := $(BIN)/pip install --quiet --disable-pip-version-check --constraint constraints.txt --editable
INSTALL_PACKAGES := sh scripts/install-packages.sh
IS_VENV_CURRENT := $(call check-python,$(BIN)/python) 2>/dev/null
HAS_VENV := test -e .venv/.installed && $(IS_VENV_CURRENT)
NAME_VENV_PACKAGE := import sys; print("python3.%d-venv" % sys.version_info[1])
# A worker runs whole files, whose tests share their node. tests/conftest.py chooses their groups and the number of workers.
PARALLEL := --numprocesses=auto --dist=loadgroup --no-loadscope-reorder
# The compilers build User-Mode Linux if neither KVM nor a prebuilt kernel is available.
PACKAGES := bc bison debian-archive-keyring e2fsprogs fakeroot flex gcc git libc6-dev mmdebstrap openssh-client patch \
	uidmap xz-utils
# Only one engine needs each of these. They are skipped if APT does not know them; a run then names those it needs.
OPTIONAL_PACKAGES := libvdeplug-slirp qemu-system-x86 qemu-utils vdeplug
TEST_PACKAGES := skopeo $(if $(shell command -v busybox 2>/dev/null),,busybox-static)
# Without a provider, a DigitalOcean token in the environment would rent droplets.
LOCAL := $(if $(filter --provider% --host%,$(RUN_FLAGS)),,--provider local)
# `make article` uses the lab's own choice: droplets if a token is set, unless its flags select other nodes.
REMOTE_HINTS = $(DIGITALOCEAN_TOKEN)$(DIGITALOCEAN_ACCESS_TOKEN)$(filter --provider% --host%,$(RUN_FLAGS))
ARTICLE_PACKAGES := $(if $(filter local --provider=local,$(RUN_FLAGS)),packages,$(if $(REMOTE_HINTS),,packages))
REGISTRY := $(if $(shell command -v dpkg-query 2>/dev/null),$(BIN)/docker-registry)

help: ## list the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## /  make \1: /p' Makefile

setup: packages test-packages .venv/.tools $(REGISTRY) ## install missing Debian packages, and create .venv with the lab and the development tools

packages:
	@$(INSTALL_PACKAGES) '$(PACKAGES)' '$(OPTIONAL_PACKAGES)'

test-packages: | packages
	@$(INSTALL_PACKAGES) '$(TEST_PACKAGES)'

# A complete .venv with a current Python needs no other, so PYTHON need not be given again.
venv-package:
	@$(HAS_VENV) || $(call check-python,$(PYTHON))
	@$(HAS_VENV) || $(PYTHON) -c 'import ensurepip' 2>/dev/null || \
		$(INSTALL_PACKAGES) "$$($(PYTHON) -c '$(NAME_VENV_PACKAGE)')"

# Without --clear, a .venv would keep its links to a Python that is too old. Any other may have the user's packages.
.venv/.installed: pyproject.toml constraints.txt | venv-package
	@test ! -e .venv || $(IS_VENV_CURRENT) || $(PYTHON) -m venv --clear .venv
	test -e $(BIN)/pip || $(PYTHON) -m venv .venv
	$(INSTALL) .
	@touch $@

.venv/.tools: .venv/.installed
	$(INSTALL) '.[dev]'
	@touch $@

.venv/.mutmut: .venv/.tools
	$(INSTALL) '.[mutation]'
	@touch $@

# Only the binary: installing the package would start a registry on all network interfaces.
$(BIN)/docker-registry: | .venv/.installed
	mkdir -p .venv/registry
	cd .venv/registry && { apt-get download -qq docker-registry || { \
		$$([ "$$(id -u)" -eq 0 ] || echo sudo) apt-get update -qq && apt-get download -qq docker-registry; }; }
	dpkg-deb --extract .venv/registry/*.deb .venv/registry
	mv .venv/registry/usr/bin/docker-registry $@
	rm -r .venv/registry

run: packages .venv/.installed ## take a quick look on local nodes: v1.37.1 with its fix on and off, one repetition per stage
	$(BIN)/lab run --quick --stages $(STAGES) --versions $(VERSIONS) --gate-leg $(GATE_LEG) \
		--results $(RESULTS) $(LOCAL) $(RUN_FLAGS)

article: $(ARTICLE_PACKAGES) .venv/.installed ## reproduce the article: all versions, three repetitions, stored in results/; rents droplets if a token is set
	$(BIN)/lab run --preset article --results $(RESULTS) $(RUN_FLAGS)

experiments: packages .venv/.installed ## run every experiment on VERSIONS, on local nodes, and list the claims that do not hold and the values that changed
	$(BIN)/python -m lab.cli.experiments $(VERSIONS)

summary: .venv/.installed ## regenerate summary.md from stored results
	$(BIN)/lab summary --results $(RESULTS)

test: setup ## run every kind of test, with one case of each matrix; real nodes use cached binaries or LAB_ARTIFACTS
	$(BIN)/pytest $(PARALLEL) $(PYTEST_FLAGS)

test-fast: .venv/.tools ## run those of them that need no node
	$(BIN)/pytest $(PARALLEL) -m 'not e2e and not node and not exhaustive' $(PYTEST_FLAGS)

# An emulated node needs a core of its own.
e2e: setup ## run what `make test` leaves out: all cases, long scenarios, all stages, a fake k3s, QEMU, API servers
	$(BIN)/pytest $(PARALLEL) --maxprocesses=2 -m 'e2e or scenario or exhaustive or hypothesis' --hypothesis-profile=ci $(PYTEST_FLAGS)

lint: .venv/.tools ## run ruff, mypy, import-linter and shellcheck
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy
	$(BIN)/lint-imports --no-cache
	$(BIN)/shellcheck --severity=warning node-scripts/*.sh lab/nodes/*.sh lab/nodes/local/*.sh tests/e2e/*.sh .ci/run \
		experiments/*.sh experiments/*/images/*.sh benchmarks/programs/*.sh scripts/*.sh

mutate: .venv/.mutmut ## mutation-test the code that decides a verdict; needs no node, works in build/mutation/
	$(BIN)/python benchmarks/mutation.py $(MUTATE)

confirm-k3s: .venv/.installed ## check the assumptions in lab/kubernetes/k3s.md on a droplet (costs money) or on HOST=user@addr
	LAB=$(CURDIR)/$(BIN)/lab sh tests/e2e/confirm_k3s.sh

constraints: | venv-package ## pin the newest releases of all Python packages in constraints.txt
	$(PYTHON) -m venv build/uv
	build/uv/bin/pip install --quiet --disable-pip-version-check --upgrade uv
	build/uv/bin/uv pip compile pyproject.toml --all-extras --universal --python-version 3.15 --upgrade --quiet \
		--no-annotate --custom-compile-command 'make constraints' --output-file constraints.txt

clean: ## remove .venv and the tools' caches
	rm -rf .venv .mypy_cache .ruff_cache .pytest_cache .hypothesis .ci/cache *.egg-info build
