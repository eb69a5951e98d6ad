# shellcheck shell=bash disable=SC2154,SC2034,SC2016
# Running tests. ctest lists them, tests/lib/scheduler.py runs them, and tests/lib/report.py counts them.
#
# The unit of counting is one ctest test: a C program of many checks, or one case of an end-to-end file.

test_reports=()  # JUnit files
scripts_passed=0 # tests that ctest does not list
scripts_failed=0
scripts_skipped=() # as options of report.py
tests_left=0     # by a quick run
release_tests=() # options of ctest that choose among the tests of the release build
sanitized=sanitized # the label of the end-to-end tests that run under ASan
unsanitized='.*planted' # the simulations that do not
too_long_for_ci='^(packages/(real_programs|ports|mixed)|e2e/machine_loss/.*'
too_long_for_ci+='|e2e/foreign_debezium/real_debezium|e2e/visitors/slow_clients_keep_their_calls'
too_long_for_ci+='|e2e/way_out/.*_0_9_has_filled|e2e/delete_prefix/it_waits_for_the_last_old_node' # they build 0.9.0
# Of each of these, a shorter case on the same subject stays.
too_long_for_ci+='|e2e/(way_out|garbage)/.*_as_three|e2e/upgrade/a_cluster_under_load_is_upgraded_twice'
too_long_for_ci+='|e2e/foreign_kafka_(skips|logins)/.*|e2e/foreign_drasi_mysql/types_and_definitions'
too_long_for_ci+='|e2e/project_new/from_a_checkout|e2e/release/a_project_becomes_an_image|e2e/console_screens'
too_long_for_ci+='|e2e/device_sensor/killed_on_a_cortex_m3_.*|e2e/visitors/clients_that_vanish_.*'
too_long_for_ci+='|e2e/registry/all_of_12000_.*'
# CI runs these under ASan, the simulations with a fifth of their seeds.
too_long_for_ci+='|integration/(rpc_drain.*|fuse-haproxy-agree)|unit/(bank|depot|serving_service)_test'
too_long_for_ci+='|sim/(blueprint|catalyst(-groups|-cluster)?|cluster|draco|drasi(-random)?|sites|streams))$'

# run_tests PRESET [options of ctest that select tests…]
run_tests() {
    local dir=$root/build/$1 xml=$root/build/$1/ctest-$$-${#test_reports[@]}.xml
    shift
    rm -f "$xml"
    find "$dir" -maxdepth 1 -name 'ctest-*.xml' -mtime +0 -delete # newer ones may be of another run
    mkdir -p "$dir/tmp"
    # If it fails, the report is missing, and that fails the run.
    tests/lib/scheduler.py "$dir" "$xml" "$@" || true
    test_reports+=("$xml")
}

# A test that ctest does not list, because it is too slow for every run.
run_script() {
    if DRAFT_BIN=$root/build/release/bin DRAFT_SOURCE=$root DRAFT_TMP=$root/build/tmp "$@"; then
        scripts_passed=$((scripts_passed + 1))
    elif [ $? = 77 ]; then
        scripts_skipped+=("--skipped=$1")
    else
        scripts_failed=$((scripts_failed + 1))
    fi
}

# test_report [PATTERN]
test_report() {
    /usr/bin/python3 tests/lib/report.py --passed "$scripts_passed" --failed "$scripts_failed" \
        "${scripts_skipped[@]}" --left "$tests_left" "--pattern=${1:-}" "${test_reports[@]}"
}

# test_in PRESET [PATTERN]: build the preset and run the tests that are meant for it.
# A test that is asked for by a pattern runs even if it has passed as it is.
test_in() {
    local options=() reuse=(--reuse)
    case $1 in
    release) options=("${release_tests[@]}") ;;
    asan) options=(-L "^(unit|fuzz|integration|sim|$sanitized)\$" -E "^sim/($unsanitized)\$") ;;
    tsan) options=(-L '^(unit|integration)$') reuse=() ;; # a race may show only in a later run
    esac
    [ -z "${2:-}" ] || options+=(-R "$2") reuse=()
    say "$1: building"
    timed "$1: the build" build "$1"
    say "$1: testing${options[*]:+ what ctest selects by ${options[*]}}"
    timed "$1: the tests" run_tests "$1" "${options[@]}" "${reuse[@]}"
}

# The files that differ from the upstream branch, or from DRAFT_BASE. Without either, from the last commit.
changed_files() {
    local base
    base=$(git merge-base HEAD "${DRAFT_BASE:-@{upstream\}}" 2>/dev/null) || {
        [ -z "${DRAFT_BASE:-}" ] || die "DRAFT_BASE: '$DRAFT_BASE' is no commit of this history"
        base=HEAD
    }
    git diff --name-only --no-renames "$base" 2>/dev/null || true
    git ls-files --others --exclude-standard 2>/dev/null || true
}

# Runs the tests with the label "quick", and those of what has changed (tests/lib/changed.py).
# It installs and builds only what they need.
quick_test() {
    local files changed=() chosen='' commas
    files=$(changed_files)
    [ -z "$files" ] || mapfile -t changed <<<"$files"
    deps_install build quick
    say "release: building"
    build release quick_tests
    [ ${#changed[@]} = 0 ] || chosen=$(tests/lib/changed.py build/release "${changed[@]}")
    if [ -n "$chosen" ]; then
        deps_install build test
        build release
        chosen=$(tests/lib/changed.py build/release "${changed[@]}") # new packages bring new tests
        [[ $(ctest --test-dir build/release -N -I "0,0,0,$chosen") != *e2e/manual_page* ]] || packages_install docs
    fi
    say "release: the quick tests"
    run_tests release -L '^quick$' --reuse
    tests_left=$(ctest --test-dir build/release -N -LE '^quick$' 2>/dev/null | sed -n 's/^Total Tests: //p')
    if [ -n "$chosen" ]; then
        commas=${chosen//[^,]/}
        say "release: $((${#commas} + 1)) tests of the ${#changed[@]} changed files"
        run_tests release -I "0,0,0,$chosen" --reuse
        tests_left=$((tests_left - ${#commas} - 1))
    fi
    test_report
}

# Installs npm's packages before the tests, whose time limits would otherwise include the wait for them.
# If this fails, so do the tests that need the packages.
npm_install() {
    [ "$no_install" = 1 ] || DRAFT_SOURCE=$root tests/e2e/clients/run.sh --install || true
}

# one_port_test [PATTERN]: the end-to-end tests, with service.network.one_port in every service.
one_port_test() {
    say "release: building"
    build release
    say "one port: testing"
    DRAFT_TEST_ONE_PORT=1 run_tests release -L '^e2e$' -R "${1:-.}"
}

# coverage_test [PATTERN]
coverage_test() {
    local dir=$root/build/coverage
    # A program in a sandbox cannot write its counters, and must not say so in its output.
    local -x GCOV_ERROR_FILE=/dev/null
    say "coverage: building"
    CCACHE_DISABLE=1 build coverage # each object names the folder of its counters
    find "$dir" -name '*.gcda' -delete
    say "coverage: testing"
    run_tests coverage -R "${1:-.}" -E "^(lint/.*|sim/$unsanitized)\$"
    tests/lib/coverage_report.py "$root" "$dir"
}

# compile_when_idle PRESET: only with the processor time that tests leave. Nothing is linked, because
# writing gigabytes would hold up the syncs of the tests. The build proper repeats what fails here.
compile_when_idle() {
    local objects
    chrt --idle --pid 0 "$BASHPID"
    renice 19 -p "$BASHPID" # by this the scheduler tells it from tests
    build "$1" build.ninja
    mapfile -t objects < <(ninja -C "build/$1" -t targets all | sed -n 's/: C_COMPILER_.*//p')
    build "$1" "${objects[@]}"
}

# test_in_each PATTERN PRESET…
test_in_each() {
    local pattern=$1 compiling
    shift
    while [ $# -gt 1 ]; do
        build "$1" # first, so that its failure leaves nothing running
        mkdir -p "build/$2"
        compile_when_idle "$2" >"build/$2/idle.log" 2>&1 &
        compiling=$!
        test_in "$1" "$pattern"
        wait "$compiling" || true
        shift
    done
    test_in "$1" "$pattern"
}

cmd_test() {
    local presets=(release) special='' pattern='' foreign=0 kind='' groups=(build test docs)
    export DRAFT_ALL=0     # 1: the long form of the tests that have one
    export DRAFT_REBUILD=0 # 1: also the tests that build all of Draft once more
    unset DRAFT_FOREIGN
    case $* in
    '') quick_test; return ;;
    --packages) test_packages; return ;;
    esac
    while [ $# -gt 0 ]; do
        if [[ $1 =~ ^--(full|asan|tsan|ci|all|board|debian12|debian13|unstable|newest-grpc|arch|one-port|containers|coverage)$ ]]; then
            [ "${kind:-$1}" = "$1" ] || usage_error "test: $kind and $1 do not go together"
            kind=$1
        fi
        case $1 in
        --asan | --tsan) presets=("${1#--}") ;;
        -h | --help) help && return ;;
        --full) ;;
        --foreign) foreign=1 ;;
        --ci) presets=(release asan) foreign=1 DRAFT_REBUILD=1 sanitized=sanitized-in-ci
              unsanitized+='|draco-outage'
              release_tests=(-LE '^quick$' -E "$too_long_for_ci") ;; # .ci/run has run the quick ones
        --all) presets=(release asan tsan) foreign=1 DRAFT_REBUILD=1 DRAFT_ALL=1 ;;
        --board | --containers | --coverage) special=${1#--} ;;
        --debian12 | --debian13 | --unstable) special=${1#--} groups=(build quick) ;;
        --newest-grpc) special=newest_grpc ;;
        --one-port) special=one_port ;;
        --packages) usage_error "test: --packages goes alone" ;;
        --arch)
            special=arch
            [ -z "$(arch_triplet "${2:-}")" ] || { architectures=("$2") && shift; }
            ;;
        -*) usage_error "test: unknown option '$1'" ;;
        *) [ -z "$pattern" ] || usage_error "test: one pattern only"
           pattern=$1 DRAFT_REBUILD=1 ;;
        esac
        shift
    done
    [ "$DRAFT_ALL" = 0 ] || [ -n "$pattern" ] || [ "$(id -u)" = 0 ] ||
        die "test --all needs root for its clean Debian 13: run it with sudo, or give a pattern"
    [ "$foreign" = 0 ] || timed "installing foreign programs" foreign_install
    [ "$DRAFT_ALL" = 0 ] || groups+=(long)
    deps_install "${groups[@]}"
    if [ -n "$special" ]; then
        "${special}_test" "$pattern"
    else
        [ -n "$pattern" ] || [ "${presets[0]}" != release ] || npm_install
        test_in_each "$pattern" "${presets[@]}"
        [ "$DRAFT_ALL" = 0 ] || DRAFT_ALL=0 one_port_test "$pattern"
        if [ "$DRAFT_ALL" = 1 ] && [ -z "$pattern" ]; then
            run_script ./dev sim --seeds 2000
            run_script ./dev build dev # no other test compiles without the optimizer and with -Werror
            run_script ./dev build fuzz # nor with clang
            containers_test ""
            clean_debian_test trixie --full
        fi
    fi
    test_report "$pattern"
}
