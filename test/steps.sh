#!/usr/bin/env bash
# Runs targets of the Makefile one after the other, also after a failure. It ends with the time of each, and with the
# failures without the tests' long logs.
set -uo pipefail
cd "$(dirname "$0")/.."

log=$(mktemp)
trap 'rm -f "$log"' EXIT
summary=""
causes=""
status=0
for target in "$@"; do
	printf '\n== make %s\n' "$target"
	began=$SECONDS
	result=passed
	if ! ${MAKE:-make} --no-print-directory "$target" 2>&1 | tee "$log"; then
		result=FAILED
		status=1
		cause=$(grep -E '^ *--- FAIL|^FAIL.|\.go:[0-9]+:|^panic|DATA RACE' "$log" | grep -v "the relay's log:" | tail -30)
		causes+=$(printf '\n== make %s failed\n%s' "$target" "${cause:-$(tail -10 "$log")}" | cut -c1-500)$'\n'
	fi
	summary+=$(printf '%-16s %s %5d s' "$target" "$result" $((SECONDS - began)))$'\n'
done
printf '%s\n== summary\n%s%-23s %5d s\n' "$causes" "$summary" total "$SECONDS"
exit "$status"
