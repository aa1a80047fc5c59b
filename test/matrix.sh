#!/bin/sh
# Runs the end-to-end tests on major versions of PostgreSQL, as in: test/matrix.sh 14 18 -- -run TestG2
# Arguments after -- go to `go test`.
set -eu
cd "$(dirname "$0")/.."

majors=""
while [ $# -gt 0 ] && [ "$1" != -- ]; do
	majors="$majors $1"
	shift
done
[ $# = 0 ] || shift

# The slowest come first, so that none runs alone at the end.
packages="./test/e2e/stream ./test/e2e/processes ./test/e2e/... ./dispatcher"

failed=""
for major in ${majors:-14 15 16 17 18}; do
	bin=$(test/postgres.sh "$major")
	printf '\n== %s\n' "$("$bin/postgres" --version)"
	CDC_RELAY_TEST_BIN_DIR=$bin CDC_RELAY_TEST_IMAGE="" go test -count=1 -timeout=30m "$@" $packages ||
		failed="$failed $major"
done
if [ -n "$failed" ]; then
	echo "the matrix failed on PostgreSQL$failed" >&2
	exit 1
fi
