# Every target installs what it needs; see README.md and CONTRIBUTING.md.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.NOTPARALLEL:
.PHONY: help venv lint quick test test-system test-all newer-debian unit integration sim tui cluster repo stories soak chaos bench kernel61 \
	debian13 differential generate golden snapshots translations docs pictures demo lock deb rpm image check-tag dist publish push-image installed lint-workflow clean

unexport PYTHONDONTWRITEBYTECODE # otherwise every daemon that a test starts compiles its modules again

BIN := .venv/bin
PYTEST := $(BIN)/python -m pytest -q
# `make quick` leaves out the unit tests that run the simulator, for which the stories stand in, and a few other long ones.
LONG := %_commands.py %_corpus.py %_monitoring.py %_properties.py %_replay_protection.py %_scenarios.py \
	tests/unit/engine/test_spec_%
UNSIMULATED = $(shell grep -rLE --include='test_*.py' '(tests|tests\.support)\.sim' tests/unit/{model,engine,config})
QUICK = $(filter-out $(LONG), $(sort $(UNSIMULATED))) tests/sim/test_stories.py
# Tier 1 runs four workers, since many of its tests wait. The later tiers run two: each cluster or guest needs a core.
PARALLEL := --dist loadfile --no-loadscope-reorder
REPORT = --durations=10 --durations-min=8 --junitxml=build/$@.xml
ARGS ?=

help: ## list the targets
	@sed -n 's/^\([a-z0-9 -]*\):.*## /\1\t/p' $(MAKEFILE_LIST) | expand -t 14

demo: ## run a three-node cluster and the TUI on this machine (ARGS=--once: print one failover and exit)
	@scripts/setup demo
	@exec $(BIN)/python -m hbtui --demo $(ARGS)

quick: ## run after each edit: lint, engine, configuration formats and stories (30 s with warm caches)
	@$(MAKE) --no-print-directory lint
	@$(PYTEST) -n 2 --dist worksteal -m "not system and not slow" $(QUICK) $(ARGS)

test: ## tier 1: unit tests, the simulator, the TUI and real failovers (5 min)
	@scripts/setup test
	@$(PYTEST) -n 4 $(PARALLEL) $(REPORT) -m "not system and not slow" $(ARGS)

test-system: ## tier 2: databases, Pacemaker, sshd, guest kernels and more fault scenarios (25 min; installs servers)
	@scripts/setup test-system
	@$(PYTEST) -n 2 $(PARALLEL) $(REPORT) -m "system and not slow" $(ARGS)

test-all: ## every test; resumes an unfinished run (ARGS=--fresh or "--stop-after MINUTES")
	@scripts/setup test-all
	@$(PYTEST) -n 2 $(PARALLEL) $(REPORT) -p tests.tools.resume $(ARGS)
	@$(if $(filter-out --fresh,$(ARGS)),,$(MAKE) --no-print-directory newer-debian ARGS=)

newer-debian: ## test with the unpacked Pacemaker and agents of Debian 13 and unstable (root; ARGS="--suite unstable -k word")
	@scripts/setup test-all
	@$(BIN)/python -m tests.tools.newer_debian $(ARGS)

unit integration sim tui cluster repo: ## run one test folder, including slow tests (ARGS="-k word" selects tests)
	@scripts/setup test-all
	@$(PYTEST) tests/$@ $(ARGS)

generate: translations stories snapshots ## regenerate the catalog, stories, snapshots and reference pages; review them with `git diff`
	@$(BIN)/python -m tests.tools.hbctl_reference
	@$(BIN)/python -m tests.tools.key_reference
	@$(BIN)/python -m tests.tools.yaml_reference
	@$(BIN)/python -m tests.tools.api_schema docs/reference/api.json
	@$(BIN)/hbctl config schema >docs/reference/hbcore.yaml.schema.json

stories: ## regenerate the expected output in tests/sim/stories; review it with `git diff`
	@scripts/setup test
	@$(BIN)/python -m tests.sim.stories $(ARGS)

golden: ## regenerate tests/data/golden after a deliberate format change; review it with `git diff`
	@scripts/setup test
	@$(BIN)/python -m tests.tools.golden

snapshots: ## regenerate the TUI's snapshots in tests/data/snapshots (ARGS=80x24 selects files); review them with `git diff`
	@scripts/setup test
	@$(BIN)/python -m tests.tools.snapshots $(ARGS)

translations: ## update and compile the Chinese catalog, and list what is untranslated (ARGS=FILE imports "code TAB text" lines)
	@scripts/setup test
	@$(BIN)/python -m tests.tools.translations $(ARGS)

docs: ## build the documentation in build/docs; fails on a broken link or anchor
	@scripts/setup test
	@$(BIN)/python -m mkdocs build --strict

pictures: ## record the demo, and regenerate docs/pictures (root, on an idle machine; 2 min)
	@scripts/setup pictures
	@$(BIN)/python -m tests.tools.screenshots $(ARGS)

soak: ## run the soak tests and the simulator's long run (hours; resumes; ARGS="--only KIND" or --fresh)
	@scripts/setup test-system
	@$(if $(ARGS),,$(PYTEST) -m "hypothesis or soak" --hypothesis-profile=random --soak)
	@$(BIN)/python -m tests.tools.soak $(ARGS)
	@$(if $(ARGS),,$(BIN)/python -m tests.tools.soak.simulator --record)

chaos: ## inject random faults into two real clusters and check a shared write ledger (root; 2 h; resumes; ARGS="--minutes 10")
	@scripts/setup test
	@$(BIN)/python -m tests.tools.chaos $(ARGS)

differential: ## compare the engine with Pacemaker's scheduler in 2,000 generated cases (10 min; ARGS="SEED --shrink")
	@scripts/setup test-system
	@$(BIN)/python -m tests.tools.differential $(ARGS)

bench: ## compare with keepalived and Pacemaker; writes a page to build/measurements (root, on an idle machine; resumes)
	@scripts/setup bench
	@$(BIN)/python -m tests.tools.bench $(ARGS)

kernel61: ## test the guard on Debian 12's kernel in an emulated machine; writes build/measurements/kernel61.txt
	@scripts/setup test-all
	@$(BIN)/python -m tests.tools.kernel61

debian13: ## run the Pacemaker cluster tests with Debian 13's daemons; writes build/measurements/debian13.txt (root; 20 min)
	@scripts/setup clean-systems
	@$(BIN)/python -m tests.tools.debian13 $(ARGS)

deb rpm: ## build the Debian/Ubuntu or Red Hat package in dist/ (ARGS=--architecture=arm64: for another machine)
	@scripts/setup venv
	@$(BIN)/python -m scripts.package $@ $(ARGS)

image: ## build the container image in dist/ (root; ARGS=--released: add it to the files of `make dist`)
	@scripts/setup clean-systems
	@$(BIN)/python -m scripts.image $(ARGS)

check-tag: ## fail unless TAG, such as v1.0.0, names the version and the last commit
	@scripts/setup venv
	@$(BIN)/python -m scripts.package check-tag "$${TAG:-}"

dist: ## build a release of the last commit in dist/: deb and rpm for amd64 and arm64, wheel, sdist and SHA256SUMS
	@scripts/setup clean-systems
	@$(BIN)/python -m scripts.package dist

publish: check-tag ## create the GitHub release of TAG with the files of `make dist` (needs gh); see docs/internals/releasing.md
	@cd dist && grep -qF "hbtui-$${TAG#v}.tar.gz" SHA256SUMS && sha256sum --check --quiet SHA256SUMS
	@cd dist && gh release create "$$TAG" --verify-tag $(if $(findstring rc,$(TAG)),--prerelease) --title "hbtui $${TAG#v}" \
		--notes "The changes are in CHANGELOG.md, and the instructions in docs/guide/install.md." \
		SHA256SUMS $$(awk '{ print $$2 }' SHA256SUMS)

push-image: check-tag ## copy the released image to the repository IMAGE, with TAG's version as its tag (after `buildah login`)
	@$(BIN)/python -m scripts.image --push "$${IMAGE:?names the repository, as in REGISTRY/OWNER/hbtui}"

installed: ## test each way to install, and Debian's own services under faults, on clean systems (root; ARGS=--help lists the parts)
	@scripts/setup clean-systems
	@$(BIN)/python -m tests.tools.installed $(ARGS)

lint: ## ruff, mypy --strict and the import contracts
	@scripts/setup test
	@$(BIN)/ruff check
	@$(BIN)/ruff format --check
	@$(BIN)/mypy
	@$(BIN)/lint-imports --no-cache

lint-workflow: build/actionlint/bin/actionlint ## check .github/workflows with actionlint and ShellCheck (needs micromamba)
	@PATH="$(CURDIR)/$(<D):$$PATH" actionlint .github/workflows/*.yml

build/actionlint/bin/actionlint:
	@scripts/conda-install build/actionlint actionlint shellcheck

venv: ## install only the programs: .venv/bin/hbcored, hbctl and hbtui
	@scripts/setup venv

lock: ## update the lock files from pyproject.toml (ARGS=--upgrade: use the newest versions)
	@scripts/lock $(ARGS)

clean: ## remove .venv, caches and build output
	@rm -rf .venv build dist *.egg-info .mypy_cache .ruff_cache .hypothesis .import_linter_cache .pytest_cache
	@find hbcore hbtui screens tests scripts -name __pycache__ -prune -exec rm -rf {} +
