# The door of the project; README.md shows it at work.
# Variables: NODES PORT CONSOLE ADVERTISE SECURE ONLY NAME NODE ROLES THROTTLE KEEP_DATA KILL FORCE A B ONE_WAY DELAY SEED COUNT PROFILE BREAK PLAN HTML TIME FAULTS SUT SVG WATCH EXECUTE LESSON SITE PYTHON.

.DEFAULT_GOAL := help
SHELL := /bin/bash
MAKEFLAGS += --no-print-directory

VENV := .venv
PY := $(VENV)/bin/python
# -P: what lies in the current folder is no part of the program, though it may be called queue.py.
RUN := $(PY) -P -m raftkafka.cli.main
CLUSTER := $(RUN) cluster
T ?= tests

# --- variables --------------------------------------------------------------------------------------------------------------
# macOS ships GNU Make 3.81 and bash 3.2, so this file uses nothing newer.

# Names such as PORT and NAME are often set for other programs, so a target reports each value that it takes from the environment.
from_environment = $(filter environment,$(origin $1))
notice = $(if $(call from_environment,$1),$(warning Using $1=$($1) from the environment.))

# $(call setting,VARIABLE,default) is the value of the variable. $(call option,VARIABLE,--option) is the option, if the variable is set.
setting = $(if $($1),$(call notice,$1)$($1),$2)
option = $(if $($1),$2 $(call setting,$1))

# $(call flag,VARIABLE,--flag) is the flag, if the variable means yes. A typing error in FORCE or SECURE must not count as either answer.
yes_words := 1 true True TRUE yes Yes YES y Y on On ON
no_words := 0 false False FALSE no No NO n N off Off OFF
reject_unless_boolean = $(if $(filter-out $(yes_words) $(no_words),$($1)),$(error $1=$($1)$(if $(call from_environment,$1), in the \
	environment) is not valid. Use 1, true, yes or on to enable it, and 0, false, no or off to disable it))
flag = $(call reject_unless_boolean,$1)$(if $(filter $(yes_words),$(call setting,$1)),$2)

# WATCH is a number of seconds, or a boolean. CONSOLE accepts any value, because some init systems export CONSOLE=/dev/console.
watch_option = $(if $(filter $(yes_words) $(no_words),$(WATCH)),$(call flag,WATCH,--watch 1),$(call option,WATCH,--watch))
console_option = $(if $(filter $(no_words),$(CONSOLE)),$(call notice,CONSOLE)--no-console)

# WSL sets NAME to the host name in every shell, so NAME counts there only as an argument of make. Any other value may be meant as the
# cluster's name: it is reported, and the targets that delete data stop rather than delete from the wrong cluster.
name_is_from_wsl = $(and $(WSL_DISTRO_NAME)$(WSL_INTEROP),$(NAME),$(call from_environment,NAME))
name_is_unexpected = $(shell uname -n | cut -d . -f 1 | grep -qixF -e '$(firstword $(subst ., ,$(subst ',,$(NAME))))' || echo yes)
name_advice = WSL sets NAME itself, so NAME=$(NAME) from the environment is ignored. To choose a cluster, use: make $@ NAME=<cluster>
report_ignored_name = $(if $(filter cluster-clean wipe scale-in,$@),$(error $(name_advice)),$(warning $(name_advice)))
NAMED = --name $(if $(name_is_from_wsl),$(if $(name_is_unexpected),$(report_ignored_name))dev,$(call setting,NAME,dev))

NEED_NODE = $(if $(NODE),,$(error say which node, for example: make $@ NODE=2))

.PHONY: help
help: ## show this
	@awk -F ':.*## ' '/^[a-z][a-z-]*:.*## / {printf "  make %-17s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

# --- set-up: a virtual environment with what is needed to run, and what is needed to develop -------------------------------

$(VENV)/.runtime: pyproject.toml requirements.lock scripts/setup
	$(call notice,PYTHON)@bash scripts/setup runtime

$(VENV)/.dev: pyproject.toml requirements.lock scripts/setup
	$(call notice,PYTHON)@bash scripts/setup dev

.PHONY: setup
setup: $(VENV)/.dev ## install everything into .venv (the other targets do it by themselves)

.PHONY: lock
lock: ## update requirements.lock after a change to the dependencies in pyproject.toml (needs uv)
	@bash scripts/lock

# --- a cluster of real processes on this machine ----------------------------------------------------------------------------

.PHONY: cluster cluster-status cluster-down cluster-clean
cluster: $(VENV)/.runtime ## start a cluster and show it: NODES=3 PORT=9092 NAME=dev ADVERTISE=host SECURE=1 (CONSOLE=0: without its web page)
	@$(CLUSTER) up $(NAMED) $(call option,NODES,--nodes) $(call option,PORT,--port) $(console_option) \
		$(call option,ADVERTISE,--advertise) $(call flag,SECURE,--secure)

cluster-status: $(VENV)/.runtime ## show nodes, quorum, leaders and ISR: WATCH=1 (seconds) again and again
	@$(CLUSTER) status $(NAMED) $(watch_option)

cluster-down: $(VENV)/.runtime ## stop it cleanly, keep its data
	@$(CLUSTER) down $(NAMED)

cluster-clean: $(VENV)/.runtime ## stop it and delete its data
	@$(CLUSTER) clean $(NAMED)

.PHONY: kill pause resume start stop
kill: $(VENV)/.runtime ## SIGKILL a node: NODE=2
	$(NEED_NODE)@$(CLUSTER) kill $(NAMED) $(call option,NODE,--node)

pause: $(VENV)/.runtime ## freeze a node (SIGSTOP): NODE=2
	$(NEED_NODE)@$(CLUSTER) pause $(NAMED) $(call option,NODE,--node)

resume: $(VENV)/.runtime ## let a frozen node go on (SIGCONT): NODE=2
	$(NEED_NODE)@$(CLUSTER) resume $(NAMED) $(call option,NODE,--node)

start: $(VENV)/.runtime ## start a node again: NODE=2
	$(NEED_NODE)@$(CLUSTER) start $(NAMED) $(call option,NODE,--node)

stop: $(VENV)/.runtime ## stop a node cleanly: NODE=2
	$(NEED_NODE)@$(CLUSTER) stop $(NAMED) $(call option,NODE,--node)

.PHONY: scale-out scale-in wipe roll secure
scale-out: $(VENV)/.runtime ## add a node to the running cluster, with its share: ROLES=broker (or broker,controller) THROTTLE=bytes/s
	@$(CLUSTER) scale-out $(NAMED) $(call option,ROLES,--roles) $(call option,THROTTLE,--throttle)

scale-in: $(VENV)/.runtime ## drain a node and remove it: NODE=4 THROTTLE=bytes/s (KEEP_DATA=1: leave its files)
	$(NEED_NODE)@$(CLUSTER) scale-in $(NAMED) $(call option,NODE,--node) $(call option,THROTTLE,--throttle) $(call flag,KEEP_DATA,--keep-data)

wipe: $(VENV)/.runtime ## stop a node and delete its data: NODE=2 (KILL=1: kill it, FORCE=1: also the last copy)
	$(NEED_NODE)@$(CLUSTER) wipe $(NAMED) $(call option,NODE,--node) $(call flag,KILL,--kill) $(call flag,FORCE,--force)

roll: $(VENV)/.runtime ## restart the nodes one by one, each when every replica is in sync
	@$(CLUSTER) roll $(NAMED)

secure: $(VENV)/.runtime ## close an open cluster while it works: TLS and passwords beside the open listeners (ONLY=1: without these)
	@$(CLUSTER) secure $(NAMED) $(call flag,ONLY,--only)

.PHONY: partition heal
partition: $(VENV)/.runtime ## cut the network between nodes: A=1 B=2,3 (ONE_WAY=1: only from A to B; DELAY=100: ms late, not lost)
	$(if $(A),,$(error say which nodes to cut off, for example: make partition A=1 B=2,3))@$(CLUSTER) partition $(NAMED) \
		$(call option,A,--from) $(call option,B,--to) $(call flag,ONE_WAY,--one-way) $(call option,DELAY,--delay)

heal: $(VENV)/.runtime ## undo every cut and delay
	@$(CLUSTER) heal $(NAMED)

.PHONY: balance
balance: $(VENV)/.runtime ## who carries how much, and what would move: WATCH=1 (seconds), EXECUTE=1
	@$(RUN) balance $(NAMED) $(watch_option) $(call flag,EXECUTE,--execute)

.PHONY: chaos
chaos: $(VENV)/.dev ## break a real cluster under load, and judge: TIME=120 FAULTS=kill,pause SUT=kafka BREAK=rule SEED=1 NODES=3 CONSUMERS=classic|consumer|share; or one that runs: NAME=dev PLAN=file
	@$(RUN) chaos $(call option,TIME,--time) $(call option,FAULTS,--faults) $(call option,SUT,--system) \
		$(call option,BREAK,--break) $(call option,NODES,--nodes) $(SIM_SEED) \
		$(call option,CONSUMERS,--consumers) $(if $(filter command,$(origin NAME)),--name $(NAME)) $(call option,PLAN,--plan)

.PHONY: balance-demo
balance-demo: $(VENV)/.dev ## all leaders on one of three brokers, a skewed load that then shifts: TIME=60 SVG=file
	@$(PY) -P -m raftkafka.cluster.balance_demo $(call option,TIME,--time) $(call option,SVG,--svg)

# --- simulation -------------------------------------------------------------------------------------------------------------

# What the simulator's targets share: a profile (or `all` where many seeds run), and rules to run without.
SIM_CHOICE = $(call option,PROFILE,--profile) $(call option,BREAK,--break)
SIM_SEED = $(call option,SEED,--seed)

.PHONY: sim sim-many sim-coverage sim-shrink soak
sim: $(VENV)/.runtime ## one simulated cluster with its trace: SEED=7 PROFILE=name BREAK=rule,rule PLAN=file HTML=page.html HISTORY=file
	@$(RUN) sim $(SIM_SEED) $(SIM_CHOICE) $(call option,PLAN,--plan) $(call option,HISTORY,--history) $(or $(call option,HTML,--html),--trace)

sim-many: $(VENV)/.runtime ## many seeds on all cores, stopping at the first failure: COUNT=500 PROFILE=all BREAK=rule
	@$(RUN) sim-many $(SIM_SEED) $(SIM_CHOICE) --count $(call setting,COUNT,100)

sim-coverage: $(VENV)/.dev ## the branches that a set of seeds never reaches: SEED=1 COUNT=100 PROFILE=all (default: one seed per profile)
	@$(RUN) sim-coverage $(SIM_SEED) $(call option,PROFILE,--profile) $(call option,COUNT,--count)

sim-shrink: $(VENV)/.runtime ## a smaller run with the same failure: SEED=7 PROFILE=name BREAK=rule
	@$(RUN) sim-shrink $(SIM_SEED) $(SIM_CHOICE) $(call option,PLAN,--plan)

soak: $(VENV)/.dev ## many seeds over all profiles, with a table: COUNT=2000 (FRESH=1: from a seed that chance chooses)
	@$(RUN) sim-many $(SIM_SEED) --profile all --count $(call setting,COUNT,2000) $(call flag,FRESH,--fresh) --keep-going
	@SOAK=1 $(PY) -m pytest tests/simulation/test_counterexamples.py -k within_two_hundred_seeds

# --- teaching ---------------------------------------------------------------------------------------------------------------

.PHONY: learn site
learn: $(VENV)/.runtime ## twelve lessons, in the simulator and on real brokers: LESSON=3
	@$(RUN) learn $(call setting,LESSON)

site: $(VENV)/.runtime ## the cluster as a web page that needs no server: a folder of files, SITE=site
	@$(RUN) site $(call option,SITE,--output)

# --- checks -----------------------------------------------------------------------------------------------------------------

.PHONY: test computing-tests waiting-tests check format lint types linux-types layers fast-tests fast-tests-of-the-rest coverage bench
test: $(VENV)/.dev lint types layers ## everything that must be green: T=tests/raft for a part
	@$(if $(filter tests,$(T)),$(MAKE) -j2 -k computing-tests waiting-tests,$(PY) -m pytest $(call setting,T))

# Tests of real processes mostly wait. Those in virtual time only compute, with what the others leave of the processors; they report in
# one piece when they are done.
COMPUTING := tests/simulation tests/broker tests/raft

computing-tests: $(VENV)/.dev
	@said=$$(nice -n 19 $(PY) -m pytest $(COMPUTING) 2>&1); code=$$?; printf '\n%s\n' "$$said"; exit $$code

waiting-tests: $(VENV)/.dev
	@$(PY) -m pytest tests $(addprefix --ignore ,$(COMPUTING))

check: $(VENV)/.dev ## format, lint, types, layer rules, fast tests: under a minute
	@$(MAKE) -j2 lint layers linux-types fast-tests fast-tests-of-the-rest

format: $(VENV)/.dev ## write the code as the formatter wants it
	@$(VENV)/bin/ruff format . && $(VENV)/bin/ruff check --fix .

lint: $(VENV)/.dev
	@$(VENV)/bin/ruff format --check --quiet . || { echo "Some files are not formatted: run 'make format'."; exit 1; }
	@$(VENV)/bin/ruff check --quiet .

# `make check` leaves out the run for macOS, which would double the time of type checking whenever the cache is cold.
types: linux-types
	@$(VENV)/bin/mypy --platform darwin --cache-dir .mypy_cache/darwin

linux-types: $(VENV)/.dev
	@$(VENV)/bin/mypy --platform linux

layers: $(VENV)/.dev
	@said=$$($(VENV)/bin/lint-imports 2>&1) || { echo "$$said"; exit 1; }

# Two halves that take about as long as each other, so that two cores share them.
FAST := HYPOTHESIS_PROFILE=fast $(PY) -m pytest -m "not slow and not cluster and not java"

HALF := tests/protocol tests/house tests/broker tests/controller tests/raft tests/replication

fast-tests: $(VENV)/.dev
	@$(FAST) $(HALF)

fast-tests-of-the-rest: $(VENV)/.dev
	@$(FAST) $(call setting,T) $(if $(filter tests,$(T)),$(addprefix --ignore ,$(HALF)))

.PHONY: test-install test-lowest
test-install: $(VENV)/.dev ## install the wheel, the sdist, a Git URL and a zip with each Python on the PATH, and start a cluster
	@INSTALL_MATRIX=full $(PY) -m pytest -rs tests/installation/test_methods.py

# The lowest versions are installed last and without a conflict check, because import-linter needs a newer rich than raftkafka does.
test-lowest: $(VENV)/.dev ## run the tests with the lowest dependency versions that pyproject.toml allows: T=tests/raft for a part
	@$(PY) -m venv --clear build/lowest && $(PY) scripts/lowest_versions.py > build/lowest/requirements.txt
	@build/lowest/bin/pip install --quiet --constraint requirements.lock --editable '.[dev]'
	@build/lowest/bin/pip install --quiet --no-warn-conflicts --only-binary :all: --requirement build/lowest/requirements.txt
	@build/lowest/bin/python -m pytest $(call setting,T)

coverage: $(VENV)/.dev ## which lines the tests reach
	@$(PY) -m coverage run -m pytest -m "not java" $(call setting,T) && $(PY) -m coverage report

bench: $(VENV)/.dev ## the benchmark, beside Apache Kafka where Java is there
	@$(RUN) bench
