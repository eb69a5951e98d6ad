# shellcheck shell=bash disable=SC2154
# The linters: each prints what it finds and says whether it found something.

lint_shell() {
    git ls-files '*.sh' | xargs shellcheck -x dev .ci/run tests/e2e/hosts/{,follower/}systemctl
}

lint_lua() {
    if git --no-pager grep -n httpclient -- 'services/*.lua'; then
        echo "HAProxy's HTTP client verifies no certificate: see write_global in services/fuse/haproxy/render.c"
        return 1
    fi
    git ls-files '*.lua' | xargs luacheck --quiet --globals core filter --max-line-length 110 --
}

python_sources() { git ls-files '*.py' 'tests/bench/*/run'; }

# Every Python file is read by flake8 (.flake8). Tools and benchmarks are typed (mypy.ini), one at
# a time because their main modules share names.
lint_python() {
    local failed=0 file
    python_sources | xargs flake8 || failed=1
    for file in tests/lint/*.py tests/lib/{changed,coverage_report,register,report,scheduler}.py tests/bench/*/run examples/*/*.py \
        docs/site/*.py; do
        mypy "$file" >build/mypy.log 2>&1 || { cat build/mypy.log && failed=1; }
    done
    return $failed
}

# ESLint reads all JavaScript. What is no test is typed by JSDoc. Both tools get copies of the files
# beside the installed packages, where imports are found.
lint_javascript() {
    local work=$root/build/deps/foreign-clients/lint typed
    DRAFT_SOURCE=$root tests/e2e/clients/run.sh --version >/dev/null || return 1
    rm -rf "$work" && mkdir "$work"
    git ls-files '*.js' '*.mjs' | xargs cp --parents -t "$work"
    cp tests/lint/eslint.config.mjs "$work"
    mapfile -t typed < <(git ls-files '*.js' '*.mjs' ':!tests/e2e' ':!tests/lint')
    (cd "$work" && ../node_modules/.bin/eslint . &&
        ../node_modules/.bin/tsc --noEmit --allowJs --checkJs --strict --skipLibCheck --target es2026 \
            --module nodenext --types node "${typed[@]}")
}

# One setting of the macros for each file. DRAFT_ALL=1 tries the others too.
lint_cppcheck() {
    local configurations=(--max-configs=1 --suppress=toomanyconfigs)
    [ "${DRAFT_ALL:-0}" = 0 ] || configurations=()
    git ls-files {chassis,services,tools,examples}'/*.c' |
        "${on_huge_pages[@]}" tests/lint/cached.py build/release 1 tests/lint/cppcheck.txt \
            cppcheck "${configurations[@]}" --quiet \
            --error-exitcode=1 --inline-suppr --std=c11 --enable=warning,portability -j "$jobs" \
            --suppress=missingIncludeSystem --suppressions-list=tests/lint/cppcheck.txt \
            -I chassis/include -I chassis -I services
}

# Sources that this build compiles; fuzz targets among them. The analyzer follows 10,000 steps in each
# function, and 1,000 in tests. DRAFT_ALL=1 gives it its full depth, which takes ten times as long.
lint_clang_tidy() {
    local failed=0
    clang_tidy_of 10000 '*.c' ':!tests' || failed=1
    clang_tidy_of 1000 'tests/*.c' || failed=1
    return $failed
}

# clang_tidy_of STEPS PATHSPEC…
clang_tidy_of() {
    local depth=(--extra-arg={-Xclang,-analyzer-config,-Xclang,"max-nodes=$1"})
    shift
    [ "${DRAFT_ALL:-0}" = 0 ] || depth=()
    python3 -c 'import json, os, sys
known = {os.path.relpath(entry["file"]) for entry in json.load(open("build/release/compile_commands.json"))}
print(*sorted(known & set(sys.stdin.read().split())), sep="\n")' < <(git ls-files "$@") |
        "${on_huge_pages[@]}" tests/lint/cached.py build/release "$jobs" .clang-tidy \
            clang-tidy -p build/release --quiet "${depth[@]}"
}

# Format, layers and docs: tests/lint.
lint_rules() {
    run_tests release -L lint
    test_report "" >build/lint-rules.log
}

cmd_lint() {
    local failed=0 linter
    [ $# != 0 ] || set -- rules shell lua python javascript cppcheck clang_tidy
    for linter; do
        declare -F "lint_$linter" >/dev/null || usage_error "lint: there is no linter '$linter'"
    done
    deps_install build lint
    build release
    for linter; do
        say "$linter"
        timed "$linter" "lint_$linter" || failed=1
    done
    [ "$failed" = 0 ] || die "lint found something"
    say "nothing to complain about"
}
