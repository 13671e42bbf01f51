# make up         run a cluster in the foreground; Ctrl-C stops it
# make test       run the quick tests
# make test-long  run the long tests: seeds, planted bugs, real nodes
# make check      check format, lint, import contracts and types
# make docs       build the manual as a site in site/
# make bench      run the benchmarks
# make sim        run the whole cluster under faults, each seed under two PYTHONHASHSEEDs. SEEDS is the number of
#                 seeds, and FIRST the first one. SIMULATION=store runs the store alone.
# make mutants    search for seeds that find each planted bug

SHELL := /bin/sh
VENV := .venv
BIN := $(VENV)/bin
RUNTIME := $(VENV)/.runtime-installed
DEV := $(VENV)/.dev-installed
DOCS := $(VENV)/.docs-installed
# One more than CI has cores, because the tests often wait for disks, timers and other processes.
PYTEST_WORKERS ?= 3
PYTEST := $(BIN)/python -m pytest -n $(PYTEST_WORKERS) --dist worksteal
ARGS ?=
SIMULATION ?= cluster
SEEDS ?= 1000
FIRST ?= 1

# Without cached bytecode, every process that the tests start would compile the modules again.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: up test test-long check docs format install bench sim mutants clean

up: $(RUNTIME)
	@exec $(BIN)/kube up $(ARGS)

test: $(DEV)
	$(PYTEST) -m 'not long and not slow' $(ARGS)

test-long: $(DEV)
	$(PYTEST) -m 'long and not slow' $(ARGS)

check: $(DEV)
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/python -m scripts.generate_api_types --check
	$(BIN)/python -m scripts.generate_etcd_messages --check
	$(BIN)/python -m scripts.generate_blocking_stub --check
	$(BIN)/lint-imports
	@$(MAKE) --no-print-directory -j 2 types-linux types-darwin types-win32

# Each platform has its own cache, because mypy discards a cache written for another platform.
types-%: $(DEV)
	$(BIN)/mypy --platform $* --cache-dir .mypy_cache/$*

docs: $(DOCS)
	$(BIN)/mkdocs build --strict

format: $(DEV)
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

install: $(DEV)

bench: $(DEV)
	$(BIN)/kube bench $(ARGS)

sim: $(DEV)
	@$(BIN)/python -m tests.simulation.seeds --simulation $(SIMULATION) --seeds $(SEEDS) --first $(FIRST) $(ARGS)

mutants: $(DEV)
	@$(BIN)/python -m tests.simulation.mutants $(ARGS)

clean:
	rm -rf $(VENV) site .mypy_cache .ruff_cache .pytest_cache .import_linter_cache

# The stamps are written last, so a venv whose installation failed never counts as complete.
$(RUNTIME): pyproject.toml constraints.txt
	@sh scripts/venv $(VENV) .
	@touch $@

$(DEV): pyproject.toml constraints.txt
	@sh scripts/venv $(VENV) '.[dev]'
	@touch $(RUNTIME) $@

$(DOCS): pyproject.toml constraints.txt
	@sh scripts/venv $(VENV) '.[docs]'
	@touch $(RUNTIME) $@
