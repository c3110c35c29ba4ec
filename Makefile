# `make demo` and `make test` set up all they need by themselves; see README.md.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.NOTPARALLEL:
.PHONY: help venv lint quick test test-all unit sim cluster tui stories soak bench kernel61 debian13 demo lock \
	deb rpm installed clean

unexport PYTHONDONTWRITEBYTECODE # each of the hundreds of daemons that tests start would compile itself anew

BIN := .venv/bin
PYTEST := $(BIN)/python -m pytest -q
ALL := tests/unit tests/sim tests/cluster tests/tui
LONG := %_monitors.py %_orders.py %_properties.py %_stories.py # they play minutes of a cluster's life; `make test` has them
QUICK := $(filter-out $(LONG), $(wildcard tests/unit/test_engine_*.py tests/unit/test_formats*.py)) \
	tests/sim/test_stories.py
BESIDE := -n 3 --dist loadfile # real daemons are waited for half of the time
ARGS ?=

help: ## what can be made
	@sed -n 's/^\([a-z0-9 -]*\):.*## /\1\t/p' $(MAKEFILE_LIST) | expand -t 10

demo: ## a two-node cluster on this machine, with a window on it (ARGS=--once: play the failover, print, exit)
	@scripts/setup demo
	@exec $(BIN)/python -m hbtui --demo $(ARGS)

quick: ## what one runs after each edit: lint, the engine, the file formats, the stories (30 s from the second run on)
	@$(MAKE) --no-print-directory lint
	@$(PYTEST) -n 2 --dist worksteal $(QUICK) $(ARGS)

test: ## everything whose failure would mean a broken product (10 min)
	@scripts/setup test
	@$(PYTEST) $(BESIDE) -m "not slow" --durations=15 --durations-min=8 $(ALL) $(ARGS)

test-all: ## every test; resumes an unfinished run (ARGS=--fresh or --across-commits); see docs/measurements/test-all.md
	@scripts/setup test-all
	@$(PYTEST) -n 2 --dist loadfile -p tests.resume --durations=30 $(ARGS)

unit sim cluster tui: ## one kind of tests, slow ones too (ARGS="-k word" picks some)
	@scripts/setup test
	@$(PYTEST) tests/$@ $(ARGS)

stories: ## tells every story of tests/stories anew; then read `git diff`
	@scripts/setup test
	@$(BIN)/python -m tests.stories $(ARGS)

soak: ## what takes hours, and docs/measurements.md made of it (stops and resumes; ARGS="--only KIND", ARGS=--fresh)
	@scripts/setup test
	@$(BIN)/python -m tests.soak $(ARGS)
	@$(if $(ARGS),,$(BIN)/python -m tests.soak.majority)

bench: ## what a member costs at rest, and how fast many addresses move (root; 20 min; ARGS="--keep now", --only WORD)
	@scripts/setup test
	@$(BIN)/python -m tests.bench $(ARGS)

kernel61: ## the guard's tests on Debian 12's own kernel in an emulated machine, and build/measurements/kernel61.txt of it
	@scripts/setup test
	@$(BIN)/python -m tests.kernel61

debian13: ## the tests of Pacemaker with Debian 13's, in a folder, and build/measurements/debian13.txt of it (6 min; root)
	@scripts/setup test
	@$(BIN)/python -m tests.debian13

deb rpm: ## the package for Debian and Ubuntu, or for the Red Hat family, into dist/
	@scripts/setup venv
	@$(BIN)/python scripts/package.py $@

installed: ## the packages on clean systems in folders: installed, serving, upgraded, removed (ARGS=deb or rpm; root)
	@scripts/setup test
	@$(BIN)/python -m tests.installed $(ARGS)

lint: ## ruff, mypy --strict, and the walls between the rooms
	@scripts/setup test
	@$(BIN)/ruff check
	@$(BIN)/ruff format --check
	@$(BIN)/mypy
	@$(BIN)/lint-imports --no-cache

venv: ## only the programs: .venv/bin/hbcored, hbctl and hbtui
	@scripts/setup venv

lock: ## pin what pyproject.toml names, in both lock files (ARGS=--upgrade: the newest versions of all)
	@scripts/lock $(ARGS)

clean: ## remove .venv and all that tools left
	@rm -rf .venv build *.egg-info .mypy_cache .ruff_cache .hypothesis .import_linter_cache .pytest_cache
	@find hbcore hbtui screens tests scripts -name __pycache__ -prune -exec rm -rf {} +
