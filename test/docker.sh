#!/bin/sh
# Runs what needs Docker: tests on servers in containers, the core of the end-to-end tests behind PgBouncer, and the
# product's image. If no daemon runs, it starts one for that time, which needs root.
set -eu
cd "$(dirname "$0")/.."

if ! docker info >/dev/null 2>&1; then
	log=$(mktemp)
	dockerd >"$log" 2>&1 &
	daemon=$!
	trap 'kill "$daemon"; wait "$daemon"; rm -f "$log"' EXIT
	for _ in $(seq 60); do
		docker info >/dev/null 2>&1 && break
		sleep 1
	done
	docker info >/dev/null 2>&1 || { tail -20 "$log" >&2; exit 1; }
fi

test/image/build.sh
export CDC_RELAY_TEST_IMAGE=cdc-relay-test-postgres:17
core='TestG[2-5]|TestReplayFrom|TestReplayContinues|TestInboxKilled|TestStatements|TestQuoted|TestStatus|TestInit'
set -x
go test -count=1 ./checkpoint
go test -count=1 -tags docker -run TestDockerCommand ./internal/postgres/temppostgres
CDC_RELAY_TEST_PGBOUNCER=1 go test -count=1 -timeout=30m -p=1 -parallel=5 -run "$core" ./test/e2e/...
test/image/run.sh
