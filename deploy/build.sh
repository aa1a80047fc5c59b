#!/bin/sh
# Builds the program as it is shipped, into the given file. GOOS and GOARCH select the platform.
set -eu
cd "$(dirname "$0")/.."

# Each client type of go-redis has wrappers for some 650 commands, of which the relay sends a few. With inlining, each
# wrapper is a copy of its command, and the program is 3 MB larger.
CGO_ENABLED=0 exec "${GO:-go}" build -trimpath -gcflags=github.com/redis/go-redis/v9=-l -ldflags='-s -w' -o "$1" \
	./cmd/cdc-relay
