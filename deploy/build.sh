#!/bin/sh
# Builds the program as it is shipped, into the given file. GOOS and GOARCH select the platform.
set -eu
cd "$(dirname "$0")/.."

# Inlining would make the program over 4 MB larger in packages whose speed depends on a server or a person. Most of
# that is go-redis: each client type has wrappers for some 650 commands, and each would be a copy of its command.
flags=""
for packages in github.com/redis/go-redis/v9 github.com/aws/... github.com/Azure... \
	go.yaml.in/... github.com/goccy/go-yaml/... github.com/antlr4-go/... cel.dev/cel-go/parser/... \
	./cmd/... ./internal/app/demo/... ./internal/app/install/... ./internal/config/... ./internal/operator/... \
	./internal/provision/... ./internal/web/...; do
	flags="$flags -gcflags=$packages=-l"
done
# shellcheck disable=SC2086 # one word for each flag
CGO_ENABLED=0 exec "${GO:-go}" build -trimpath $flags -ldflags='-s -w' -o "$1" ./cmd/cdc-relay
