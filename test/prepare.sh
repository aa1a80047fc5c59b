#!/bin/sh
# Provides the programs that tests need. On Debian it installs those that are missing, which takes root or sudo.
#
#   test/prepare.sh           a Postgres to start: server binaries, or a Docker daemon that answers
#   test/prepare.sh quick     also Git, with which some tests list the sources
#   test/prepare.sh tests     also a browser, brokers, PgBouncer, and what the samples and deploy/ are checked with
#   test/prepare.sh bench     also the brokers and PgBouncer
#   test/prepare.sh chaos     also nftables, and all else that the chaos test can't install without a network
#   test/prepare.sh docker    also Docker, and what builds the image of the test servers
#   test/prepare.sh patroni   also Patroni and etcd
#   test/prepare.sh kubernetes   also Kubernetes' API server, etcd, kubectl and Helm, from conda-forge
set -eu
cd "$(dirname "$0")/.."

missing=""
# need PACKAGES CHECK… notes Debian's packages as missing if the check fails.
need() {
	packages=$1
	shift
	"$@" >/dev/null 2>&1 || missing="$missing $packages"
}

has() { command -v "$1"; }

has_postgres() {
	[ -z "${CDC_RELAY_TEST_DATABASE_URL:-}" ] || return 0
	for dir in /usr/lib/postgresql/*/bin /usr/local/pgsql/bin /usr/pgsql/bin /opt/homebrew/opt/postgresql*/bin; do
		[ -x "$dir/initdb" ] && [ -x "$dir/postgres" ] && return 0
	done
	has initdb || docker info
}

has_browser() {
	[ -n "${CDC_RELAY_TEST_CHROMIUM:-}" ] || has chromium || has chromium-browser || has google-chrome ||
		has google-chrome-stable || has headless-shell
}

# debian_major prints the version of Debian's own Postgres, whose extensions are packages.
debian_major() { apt-cache depends postgresql 2>/dev/null | sed -n 's/.*Depends: postgresql-\([0-9][0-9]*\)$/\1/p'; }

has_partman() { ls /usr/share/postgresql/*/extension/pg_partman.control; }

has_rabbitmq() { [ -x /usr/lib/rabbitmq/bin/rabbitmq-server ]; }

has_php_driver() { php -m | grep -q pdo_pgsql; }

as_root() {
	if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi
}

# require_apt WHAT fails unless this machine can install Debian's packages.
require_apt() {
	if ! has apt-get >/dev/null || { [ "$(id -u)" != 0 ] && ! has sudo >/dev/null; }; then
		echo "the tests need programs that are missing; hint: as root on Debian, apt-get install $1" >&2
		exit 1
	fi
}

# install_missing keeps the packages from starting their servers, because the tests start their own.
install_missing() (
	require_apt "${missing# }"
	echo "installing Debian's packages$missing"
	policy=/usr/sbin/policy-rc.d
	if [ ! -e "$policy" ]; then
		trap 'as_root rm -f "$policy"' EXIT
		printf '#!/bin/sh\nexit 101\n' | as_root tee "$policy" >/dev/null
		as_root chmod +x "$policy"
	fi
	as_root apt-get update -qq
	missing=$(echo "$missing" | sed "s/MAJOR/$(debian_major)/")
	# shellcheck disable=SC2086 # one word for each package
	as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $missing >/dev/null
)

# require_node fails without the Node.js that the samples require. Debian's own is older.
require_node() {
	if ! has npm >/dev/null || ! node -e 'process.exitCode = parseInt(process.versions.node) < 26 ? 1 : 0'; then
		echo "the samples in docs/ need Node.js 26 and npm; hint: install them from nodejs.org or conda-forge" >&2
		exit 1
	fi
}

# install_kubernetes takes the programs that Debian doesn't have from conda-forge.
install_kubernetes() {
	if ! has micromamba >/dev/null; then
		echo "the test of the chart needs programs from conda-forge; hint: install micromamba" >&2
		exit 1
	fi
	micromamba create -q -y -p "$PWD/bin/kubernetes" -c conda-forge kubernetes-server kubernetes-client kubernetes-helm etcd
}

need postgresql has_postgres
case "${1:-}" in
"") ;;
quick) need git has git ;;
tests)
	need chromium has_browser
	need prometheus has prometheus
	need prometheus-alertmanager has prometheus-alertmanager
	need pgbouncer has pgbouncer
	need postgresql-MAJOR-partman has_partman
	need redis-server has redis-server
	need rabbitmq-server has_rabbitmq
	need postgresql-client has psql
	need openssl has openssl
	need openssh-client has ssh-keygen
	need nginx-light test -x /usr/sbin/nginx
	need tinyproxy-bin has tinyproxy
	need systemd has systemd-analyze
	# This compiles the expressions of deploy/azure/verify-policy.xml.
	need "mono-mcs mono-runtime libmono-system-core4.0-cil" has mcs
	# These run the samples in docs/receivers.
	need "php-cli php-pgsql" has_php_driver
	need "ruby ruby-pg ruby-webrick" ruby -e 'require "pg"; require "webrick"'
	need python3-psycopg /usr/bin/python3 -c 'import psycopg'
	need python3-django /usr/bin/python3 -c 'import django'
	need default-jdk-headless has java
	need libpostgresql-jdbc-java test -e /usr/share/java/postgresql.jar
	require_node
	;;
bench)
	need pgbouncer has pgbouncer
	need redis-server has redis-server
	need rabbitmq-server has_rabbitmq
	;;
chaos)
	need pgbouncer has pgbouncer
	need redis-server has redis-server
	need nftables has nft
	need iproute2 has ip
	[ -n "${CDC_RELAY_TEST_BIN_DIR:-}" ] || { test/postgres.sh 14 && test/postgres.sh 18; } >/dev/null
	;;
docker)
	need "docker.io iptables" has dockerd
	need debootstrap has debootstrap
	need pgbouncer has pgbouncer
	;;
patroni)
	need patroni has patroni
	need etcd-server has etcd
	;;
kubernetes)
	need openssl has openssl
	need iproute2 has ip
	[ -x bin/kubernetes/bin/helm ] || install_kubernetes
	;;
*)
	echo "usage: test/prepare.sh [quick|tests|bench|chaos|docker|patroni|kubernetes]" >&2
	exit 2
	;;
esac
[ -z "$missing" ] || install_missing
