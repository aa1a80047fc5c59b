# The ledger of tests: which target runs which tests, with which settings. No script and no workflow selects tests.
#
# A new test needs no entry if it is in an existing package, or in a new package of quick tests. test/layout reads the
# commands that make ledger prints. It fails for a test, fuzz target, build tag or variable of the tests that no command
# covers, and for a package, filter, tag or variable in a command that matches nothing. For that check, each go test is
# a command of its own: variables, perhaps a script that wraps it, flags, and packages.

# ---- Two tiers of checks. Each part is a target, and can run alone.

# What must pass before a change lands.
GATE = lint test test-simulations test-packages test-e2e test-newest test-faults test-growth test-race
# What else must pass before a release.
PARTS = long-tests real-time seeds race outboxes against-release older-upgrades matrix streaming moves patroni \
	docker kubernetes packages short-demo fuzz chaos chaos-outboxes lifecycle faults faults-pooled faults-real-time growth
OTHERS = test-program race-program screenshots

.PHONY: gate verify ledger $(GATE) $(PARTS) $(OTHERS)

gate: ## run the targets of the gate: what must pass before a change lands
	@FRESH=1 test/steps.sh $(GATE)

verify: ## run what else must pass before a release; SEED and PARTS select
	@seed=$(if $(SEED),$(SEED),$$(date +%s)); echo "the seed is $$seed"; SEED=$$seed test/steps.sh $(PARTS)

ledger: ## print the commands of both tiers, and run none
	@$(MAKE) --no-print-directory --dry-run FRESH=1 $(GATE) $(PARTS)
	@echo '# optional: $(OPTIONAL)'

# The tests read these variables, but no command has to set them, because they add no check. They choose:
# a program, a server or a directory,
OPTIONAL = $(addprefix CDC_RELAY_TEST_,PROGRAM RELEASES BIN_DIR DATABASE_URL CHROMIUM IMAGES)
# a size or a time limit,
OPTIONAL += $(addprefix CDC_RELAY_TEST_,TIMES PAGE_ROWS QUEUE_EVENTS DELAYED_EVENTS VISIBLE_EVENTS INBOX_ORDERS \
	LOGIN_ROUNDS DEFER_MAX_AGE) $(addprefix CDC_RELAY_,GROWTH_SIZE CHAOS_SHARDS CHAOS_WRITERS CHAOS_PATIENCE \
	LIFECYCLE_WORKERS LIFECYCLE_PATIENCE)
# or a way to repeat a failure.
OPTIONAL += $(addprefix CDC_RELAY_,TEST_SEED CHAOS_ONLY LIFECYCLE_SEQUENCE LIFECYCLE_SHRINK LIFECYCLE_KEEP_GOING)
# test/chaos sets this one for its own child process.
OPTIONAL += CDC_RELAY_CHAOS_HAS_NAMESPACE
# These two check the pages with axe-core, which only a run by hand does.
OPTIONAL += CDC_RELAY_TEST_PICTURES CDC_RELAY_TEST_AXE

# The workflows in .github make a job of each target.
.PHONY: list-GATE list-PARTS
list-GATE list-PARTS: list-%:
	@echo '["$($*)"]' | sed 's/ /","/g'

# All checks compile alike, so that they share the build cache. Without debug information they compile and link faster.
CHECKS = $(GATE) $(filter-out short-demo,$(PARTS)) $(OTHERS)
CHECK_FLAGS := $(shell $(GO) env GOFLAGS) -trimpath -gcflags=all=-dwarf=false -ldflags=-w
$(CHECKS): export GOFLAGS = $(CHECK_FLAGS)
$(CHECKS): export CGO_ENABLED = 0
$(CHECKS): export CDC_RELAY_TEST_SEED ?= $(SEED)
$(CHECKS): export CDC_RELAY_TEST_PROGRAM ?= $(CURDIR)/bin/test/cdc-relay
# Linker and simulations spend much of their time collecting garbage. test/built keeps this from the program under test.
$(GATE): export GOGC = 400

# make lint runs vet. Tests often wait for another process, so more of them run at once than there are processors.
CACHED_TEST = $(GO) test -vet=off -timeout=30m
TEST = $(CACHED_TEST) -count=1
E2E = $(TEST) -p=2 -parallel=3

test-program:
	@test/prepare.sh quick
	$(GO) build -o bin/test/cdc-relay ./cmd/cdc-relay

# The tag demo leaves out the clouds' SDKs, which take minutes to compile.
race-program:
	CGO_ENABLED=1 $(GO) build -race -tags demo -o bin/race/cdc-relay ./cmd/cdc-relay

# ---- The gate

lint: ## vet, staticcheck and gofumpt
	$(GO) vet -tags docker ./...
	$(GO) tool $(TOOLS) staticcheck -tags docker ./...
	$(GO) -C test/deploy vet ./...
	$(GO) -C test/bench/river vet ./...
	@unformatted=$$($(GO) tool $(TOOLS) gofumpt -l .); if [ -n "$$unformatted" ]; then echo "gofumpt would change:"; echo "$$unformatted"; exit 1; fi

# Packages whose tests need more than Postgres, or minutes. The slowest come first, so that none runs alone at the end.
# The tests of the brokers and of internal/postgres mostly wait, so they run beside a busy package.
SLOW = ./test/upgrade ./dispatcher/broker/... ./internal/postgres ./internal/app/service ./test/docs \
	./internal/app/install
# Packages that have targets of their own.
APART = ./test/chaos ./test/days ./test/e2e/... ./test/faults ./test/growth ./test/lifecycle ./test/moves
# All other packages are quick. The slowest of them come first.
FIRST = ./inbox ./internal/provision ./internal/relay/replication ./cmd/cdc-relay ./dispatcher
PACKAGES = $(patsubst github.com/cdc-relay/cdc-relay/%,./%,$(shell $(GO) list -find ./...))
QUICK = $(FIRST) $(filter-out $(FIRST) $(subst /...,%,$(SLOW) $(APART)),$(PACKAGES))
# What the whole program does most, from a commit to a replay. These tests may need no program but Postgres.
CORE = TestG1G2G4|TestG[23]|TestStopFinishes|TestReplayOfDeadLetters|TestInboxStatusCodes
# Runs the end-to-end tests that match a filter, and links only the packages that have some.
MATCHING = -run '$(1)' $(sort $(dir $(shell grep -rlE '^func ($(1))' ./test/e2e)))

# Simulations of many histories or workloads.
SEEDED = ^Test(G145RandomHistories|G8RandomRepairs|G(5|6|7|12)Uneven|MemoryStoreBehavesLikePostgres|BadEventsAndOutagesAtRandom)
# Each test that runs at once needs a server of its own, so it is cheaper to run more packages at once.
QUICK_FLAGS = -p=$(shell echo $$((2 * $$(getconf _NPROCESSORS_ONLN)))) -parallel=1 -short -skip '$(SEEDED)'

# A package's test sees only code, files and variables that Go's cache of results knows. The gate and FRESH=1 use none.
test: test-program ## the quick tests, which need only Go, Git and Postgres; FRESH=1 uses no cached result
	@echo "go test … (the quick packages)"
	@$(if $(FRESH),$(TEST),$(CACHED_TEST)) $(QUICK_FLAGS) $(QUICK)
	$(E2E) $(call MATCHING,$(CORE))

test-simulations: ## random histories and workloads, in virtual time
	@test/prepare.sh
	$(TEST) -short -run '$(SEEDED)' ./dispatcher ./inbox ./internal/store/deadletter

test-packages: test-program ## the packages whose tests need minutes, or more than Postgres
	@test/prepare.sh tests
	$(TEST) -p=2 -parallel=4 -short -skip TestUpgradeFromOlderReleases $(SLOW)
	$(GO) -C test/deploy test -count=1 -vet=off ./...

# The slowest packages come first. The tests of queues and processes mostly wait, so they run beside a busy package.
LONGEST = $(addprefix ./test/e2e/,repairs queues processes stream delivery pages)
test-e2e: test-program ## the whole program against Postgres and receivers
	@test/prepare.sh tests
	$(E2E) -short -skip '$(CORE)' $(LONGEST) ./test/e2e/...

# The other parts of the gate use the machine's own Postgres, which is usually older.
test-newest: test-program ## the core of these tests on PostgreSQL 18
	test/matrix.sh 18 -- $(E2E) $(call MATCHING,$(CORE))

FAULTS = $(TEST) -parallel=16 ./test/faults
test-faults: test-program ## a lost reply at each COMMIT, and silences at the riskiest statements
	$(FAULTS) -skip TestFaultAtTheLook

# A second outage and a lost slot's backlog behind PgBouncer, at two sizes.
GROWTH = $(TEST) -v -timeout=2h -parallel=2 ./test/growth
test-growth: test-program ## the cost of statements at two sizes, in two scenarios
	@test/prepare.sh tests
	$(GROWTH) -run 'TestGrowth/(long-lanes|parked-backlog)/stale-pooled'

# The largest tables of simulated receivers. They take minutes with the race detector.
SIMULATED = KeptBusy|NotFlooded|Occasional503|GetsTheCeiling|FollowsCapacity|SlowerResponses|QuickReceiver|RefusedEventsDelay|OutageMakes|ThatIsBehind|RandomRepairs|Uneven
RACE = CGO_ENABLED=1 $(TEST) -race
RACE_E2E = CDC_RELAY_TEST_PROGRAM=$(CURDIR)/bin/race/cdc-relay $(E2E)

test-race: race-program ## the path of an event, with the race detector
	@test/prepare.sh
	CDC_RELAY_MODEL_HISTORIES=50 $(RACE) -skip '$(SIMULATED)' ./dispatcher ./checkpoint
	$(RACE_E2E) $(call MATCHING,TestG3|TestTwoRelaysTakeOver|TestZombie)

# ---- make verify

# Runs the tests that call a function, in their own body or in a subtest.
CALLING_FILES = $(shell grep -rlE --include='*_test.go' '^\s+$(1)' .)
CALLING_TESTS = $(shell awk -F'[^A-Za-z0-9_]' '/^func / { name = $$2 } /^\t+$(1)/ && !seen[name]++ { print name }' \
	$(CALLING_FILES) | paste -sd'|' -)
CALLING = -run '^($(CALLING_TESTS))$$' $(sort $(dir $(CALLING_FILES)))

long-tests: test-program ## the tests that call long.Test
	@test/prepare.sh tests
	@$(TEST) -timeout=1h -p=1 -parallel=3 $(call CALLING,long\.Test)

# The gate shortens the program's intervals. These tests are about the intervals themselves.
real-time: test-program ## the tests of intervals, at their real length
	@test/prepare.sh tests
	CDC_RELAY_TEST_TEMPO=1 $(TEST) -run TestG13 ./internal/app/service
	CDC_RELAY_TEST_TEMPO=1 CDC_RELAY_TEST_REAL_TIME=1 $(E2E) \
		-run 'TestG11|TestUnrecordable|TestShardsAreBalanced|TestOutboxRemoved|TestRollingUpdate|TestG1G4G5' ./test/e2e/...

# The tests that make random choices. The gate always gives them the seed 1.
seeds: test-program ## the random tests, with many more seeds
	@test/prepare.sh tests
	CDC_RELAY_MODEL_HISTORIES=5000 CDC_RELAY_WORKLOADS=1000 $(TEST) -run 'TestG145|TestG6UnevenRandom|TestMemoryStore' \
		./dispatcher ./internal/store/deadletter
	CDC_RELAY_MODEL_HISTORIES=2000 CDC_RELAY_REPAIR_HISTORIES=200 $(TEST) -run TestG8Random \
		./dispatcher ./test/e2e/repairs
	CDC_RELAY_INBOX_HISTORIES=2000 CDC_RELAY_INBOX_WORKLOADS=150 $(TEST) -run 'TestBadEventsAndOutages|Uneven' ./inbox
	$(TEST) $(call CALLING,property\.Check)
	$(E2E) -run 'TestG1G2G4|TestG1G4G5|TestG1G2G3G4|TestG5|TestSeveralOutboxes|TestInboxAnswers503' ./test/e2e/...

# The other packages that start goroutines or share state between them, and the parts of the whole program in which
# several processes or connections act at once. The skipped test needs RabbitMQ, which race-program leaves out.
race: race-program ## the other concurrent packages, with the race detector
	@test/prepare.sh tests
	$(RACE) ./inbox/... ./internal/relay/... ./internal/app/service ./internal/lib/httpclient ./internal/lib/jq \
		./internal/operator/alert ./internal/postgres ./internal/store/replay ./internal/telemetry
	$(RACE) ./dispatcher/broker/... ./dispatcher/webhook ./internal/operator/status ./internal/store/deadletter
	$(RACE_E2E) -run 'TestG[45]|TestTwoRelaysInOne|Rotation|InboxLoop' -skip TestG5FullQueue ./test/e2e/...

# Tests of the default outbox, repeated with one of three tables in a slot, and with messages instead of a table.
# The test of a replay checks the marks of rows, which messages don't have.
ANY_OUTBOX = TestG1G2G4|TestG3|TestG4Receiver|TestG5Graceful|TestStopFinishes
outboxes: test-program ## the path of an event, with other kinds of outbox
	@test/prepare.sh
	CDC_RELAY_TEST_OUTBOXES=tables $(E2E) $(call MATCHING,$(ANY_OUTBOX)|TestReplayOfDeadLetters)
	CDC_RELAY_TEST_OUTBOXES=messages $(E2E) $(call MATCHING,$(ANY_OUTBOX))

# Ordinary days with this program and with the last release. ONLY=SITE/INCIDENT selects some.
against-release: test-program ## ordinary days, compared with the last release
	@test/prepare.sh tests
	$(TEST) -v -timeout=1h ./test/days -run 'TestDays/$(ONLY)'

older-upgrades: test-program ## upgrades from the releases in test/released that the gate leaves out
	$(TEST) -parallel=3 -run TestUpgradeFromOlderReleases ./test/upgrade

# The slowest packages come first. MATRIX_FLAGS has further flags for go test.
MAJORS ?= 14 15 16 17 18
matrix: test-program ## the end-to-end tests on each PostgreSQL in MAJORS
	@test/prepare.sh tests
	test/matrix.sh $(MAJORS) -- $(E2E) $(MATRIX_FLAGS) ./test/e2e/stream ./test/e2e/processes ./test/e2e/... ./dispatcher

# Streaming: the comparison with protocol 1, and the end-to-end suite on a server that streams every transaction.
streaming: test-program ## streamed transactions, compared with protocol 1
	@test/prepare.sh tests
	CDC_RELAY_STREAMED_TRANSACTIONS=5000 test/matrix.sh 14 15 18 -- $(TEST) -run TestG1Streaming ./internal/relay/replication
	CDC_RELAY_TEST_SETTING=debug_logical_replication_streaming=immediate test/matrix.sh 18 -- $(E2E) -short ./test/e2e/...

# Upgrades, moves and failovers of Postgres under load.
moves: test-program ## upgrades, moves and failovers of Postgres under load
	$(TEST) -v -parallel=3 -skip Patroni ./test/moves

# Switchovers of the real Patroni under load.
patroni: test-program ## switchovers of Patroni under load
	@test/prepare.sh patroni
	$(TEST) -v -run Patroni ./test/moves

IN_CONTAINERS = CDC_RELAY_TEST_IMAGE=cdc-relay-test-postgres:17 test/docker.sh
POOLED = TestG[2-5]|TestReplayFrom|TestReplayContinues|TestInboxKilled|TestStatements|TestQuoted|TestStatus|TestInit
docker: test-program ## servers in containers, PgBouncer, and the image
	@test/prepare.sh docker
	test/docker.sh test/image/build.sh
	$(IN_CONTAINERS) $(TEST) ./checkpoint
	$(IN_CONTAINERS) $(TEST) -tags docker -run TestDockerCommand ./internal/postgres/temppostgres
	CDC_RELAY_TEST_PGBOUNCER=1 $(IN_CONTAINERS) $(TEST) -p=1 -parallel=5 -run '$(POOLED)' ./test/e2e/...
	test/docker.sh test/image/run.sh

# The chart against a real API server.
kubernetes: ## the chart against a real API server
	@test/prepare.sh kubernetes
	test/kubernetes.sh

# The archives, and the Debian package in use.
packages: ## the archives and the Debian package
	@test/prepare.sh tests
	test/release.sh

# The demo, for long enough to show its failing receiver and its replay.
short-demo: ## the demo, for 35 s
	$(MAKE) demo DEMO_FLAGS='--for 35s'

FUZZTIME ?= 60s
FUZZ = $(GO) test -run='^$$' -fuzztime=$(FUZZTIME) -fuzz
fuzz: ## each fuzz test, for FUZZTIME
	$(FUZZ)=FuzzDecode ./decoder
	$(FUZZ)=FuzzAssemble ./decoder
	$(FUZZ)=FuzzPatterns ./internal/lib/glob
	$(FUZZ)=FuzzBody ./inbox
	$(FUZZ)=FuzzEncode ./inbox/internal/payload
	$(FUZZ)=FuzzSignature ./inbox
	$(FUZZ)=FuzzResponse ./dispatcher/webhook
	$(FUZZ)=FuzzLoad ./internal/config
	$(FUZZ)=FuzzParseAgreesWithTheLibrary ./internal/lib/jq

DURATION ?= 20m
chaos: test-program ## overlapping faults, for DURATION
	@test/prepare.sh chaos
	CDC_RELAY_CHAOS_DURATION=$(DURATION) CDC_RELAY_CHAOS_ONLY='$(value ONLY)' $(TEST) -v -timeout=24h ./test/chaos

chaos-outboxes: test-program ## overlapping faults with several outboxes and fresh statistics, for 5 minutes
	@test/prepare.sh chaos
	CDC_RELAY_CHAOS_DURATION=5m CDC_RELAY_CHAOS_OUTBOXES=1 CDC_RELAY_TEST_FRESH_STATISTICS=1 $(TEST) -v ./test/chaos

# Random sequences of what operators do. SEQUENCE repeats one that has failed.
lifecycle: test-program ## random sequences of an operator's actions, for DURATION
	@test/prepare.sh tests
	CDC_RELAY_LIFECYCLE_DURATION=$(DURATION) CDC_RELAY_LIFECYCLE_SEQUENCE='$(SEQUENCE)' $(TEST) -v -timeout=24h ./test/lifecycle

# Each kind of fault at each statement.
faults: test-program ## each kind of fault at each statement
	CDC_RELAY_FAULTS=all $(FAULTS) -v -timeout=2h

# Samples of the silences: behind PgBouncer, and with the real time limits. The seed selects them.
faults-pooled: test-program ## a sample of the silences, behind PgBouncer
	@test/prepare.sh tests
	CDC_RELAY_TEST_PGBOUNCER=1 CDC_RELAY_FAULTS=silences CDC_RELAY_FAULTS_ONE_IN=12 $(FAULTS) -v -skip TestFaultAtTheLook

faults-real-time: test-program ## a sample of the silences, with the real time limits
	CDC_RELAY_TEST_TEMPO=1 CDC_RELAY_FAULTS=silences CDC_RELAY_FAULTS_ONE_IN=12 CDC_RELAY_FAULTS_PER_RUN=2 $(FAULTS) -v

# The cost of each statement at two sizes. ONLY=SCENARIO/VARIANT selects runs.
growth: test-program ## the cost of each statement with ten times the rows, or the things
	@test/prepare.sh tests
	$(GROWTH) -run 'TestGrowth/$(ONLY)'

# ---- Pictures

# The pictures in docs/images. Needs Chromium and pngquant; on Debian: apt-get install chromium pngquant fonts-inter
screenshots: test-program ## renew the pictures in docs/images
	rm -rf bin/screenshots && mkdir -p bin/screenshots
	CDC_RELAY_TEST_IMAGES=$(CURDIR)/bin/screenshots $(E2E) $(call MATCHING,TestScreenshots)
	for f in bin/screenshots/*.png; do pngquant --force --nofs --strip --output docs/images/$${f##*/} $$f || exit 1; done
