# The same entries that CI calls, by habit. Each is one script; read those.
.PHONY: run test check check-full lint bench bench-growth bench-import soak upgrade format docs
.PHONY: bench-sweep chaos qualify package check-packages check-containers check-import
.PHONY: check-arm64 check-debian-13

run:
	./scripts/run

test:
	./scripts/test

check: test
	./scripts/check
	./scripts/check-sanitizers

check-full: check
	./scripts/check-full

package:
	./scripts/package

check-packages:
	./scripts/check-packages $(ARGS)

check-containers:
	./scripts/check-containers

check-arm64:
	./scripts/check-arm64

check-debian-13:
	./scripts/check-debian-13 $(ARGS)

SEEDS ?= 1-200
check-import:
	./scripts/build release seshat
	SESHAT_IMPORT_SEEDS=$(SEEDS) /usr/bin/python3 -B -m pytest -q -p no:cacheprovider tests/process/test_import_random.py

lint:
	./scripts/lint

bench:
	./scripts/bench

bench-growth:
	./scripts/bench-growth $(ARGS)

bench-sweep:
	./scripts/bench-sweep $(ARGS)

bench-import:
	./scripts/build release seshat
	/usr/bin/python3 -B bench/importing.py $(ARGS)

soak:
	./scripts/soak $(ARGS)

chaos:
	./scripts/chaos $(ARGS)

qualify:
	./scripts/qualify $(ARGS)

upgrade:
	./scripts/check-upgrade

format:
	./scripts/format

docs:
	./scripts/build release seshat
	./scripts/write-references
