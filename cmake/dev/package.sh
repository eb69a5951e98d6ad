# shellcheck shell=bash disable=SC2154,SC2034,SC2016
# Debian packages, and a clean Debian to try them in.

package_dir=$root/build/package

# package_build: build/package/*.deb. debhelper writes beside the sources, so it gets a folder of links
# to them. Its obj/ stays: only what changed is compiled again.
package_build() {
    local copy=$package_dir/draft log=$package_dir/build.log
    need_debian "building the packages"
    deps_install build docs package
    mkdir -p "$copy"
    rm -f "$package_dir"/*.{deb,changes,buildinfo}
    find "$copy" -mindepth 1 -maxdepth 1 ! -name obj -exec rm -rf {} +
    cp -a "$root"/{LICENSE,NOTICE,debian} "$copy"
    ln -s "$root"/{CMakeLists.txt,chassis,cmake,docs,examples,monitoring,proto,services,tools} "$copy"
    say "building the packages (log: ${log#"$root"/})"
    # Debian's own compiler and CMake build its packages, whatever comes first in the PATH.
    (cd "$copy" && PATH=/usr/bin:$PATH CMAKE_C_COMPILER_LAUNCHER=ccache DRAFT_RAFT_ROOT=$(raft_prefix) \
        dpkg-buildpackage --build=binary --no-sign --no-pre-clean --jobs="$jobs" \
        "--build-profiles=pkg.draft.unpacked-raft${DRAFT_LLHTTP:+,pkg.draft.unpacked-llhttp}") >"$log" 2>&1 || {
        tail -n 25 "$log" | cut -c 1-300 >&2
        die "building the packages failed (whole log: $log)"
    }
}

# shellcheck disable=SC2120 # ./dev passes the arguments
cmd_package() {
    [ $# = 0 ] || usage_error "package: takes no arguments"
    package_build
    say "checking them with lintian"
    # Bytes of machine code can look like a misspelt word, and they differ from build to build.
    # Debian 12's lintian does not know Static-Built-Using, and a dbgsym package can have no override.
    local tags=spelling-error-in-binary,unknown-field
    # _FORTIFY_SOURCE needs the optimizer.
    [[ ${DEB_BUILD_OPTIONS:-} != *noopt* ]] || tags+=,hardening-no-fortify-functions
    # Only Debian 12 needs the linker script libuv.a.
    [ "$system" = bookworm ] || tags+=,unused-override
    lintian --allow-root --display-info --fail-on error,warning,info \
        --suppress-tags "$tags" "$package_dir"/*.changes ||
        die "fix what lintian found, or explain it in debian/PACKAGE.lintian-overrides"
    (cd "$root" && find build/package -maxdepth 1 -name '*.deb' ! -name '*-dbgsym_*' | sort)
}

# Sets DRAFT_PREVIOUS to the packages of the latest release, which its own ./dev builds once.
previous_packages() {
    local commit source multiarch options=()
    multiarch=$(dpkg-architecture --query DEB_HOST_MULTIARCH)
    commit=$(tail -n 1 tests/compat/releases.txt)
    export DRAFT_PREVIOUS=$root/build/releases/$commit-packages
    [ ! -d "$DRAFT_PREVIOUS" ] || return 0
    source=$DRAFT_PREVIOUS.source
    say "building the packages of the release $commit"
    mkdir -p "$source/debs"
    git archive "$commit" | tar -x -C "$source" || die "$commit is not in the history: run git fetch --unshallow"
    [ "$no_install" = 0 ] || options=(--no-install)
    # Its rules do not name Debian's libraries to dpkg-shlibdeps, and ld.so.conf may put others first.
    LD_LIBRARY_PATH=/lib/$multiarch:/usr/lib/$multiarch PATH=/usr/bin:$PATH DRAFT_LIBRAFT=$(raft_prefix) \
        "$source/dev" package "${options[@]}"
    mv "$source"/build/package/*.deb "$source/debs"
    mv "$source/debs" "$DRAFT_PREVIOUS"
    rm -rf "$source"
}

# ./dev test --packages
test_packages() {
    [ "$(id -u)" = 0 ] || die "test --packages needs root, for its namespaces: run it with sudo"
    debian_root "$system" systemd-sysv
    cmd_package
    [ -n "${DRAFT_PREVIOUS:-}" ] || previous_packages
    local name programs file passed=0
    for name in install three_nodes setup disaster deploy programs upgrade upgrade_project follow; do
        programs=/usr/bin
        case $name in follow | programs) programs=$package_dir/draft/obj/bin ;; esac # for dctl release
        DRAFT_BIN=$programs DRAFT_SOURCE=$root DRAFT_TMP=$root/build/tmp \
            /usr/bin/python3 "$root/tests/packages/$name.py" "$debian_root_tar" "$package_dir" ||
            die "tests/packages/$name.py failed"
        passed=$((passed + 1))
    done
    deps_install build test chroot
    build release # these tests also use programs that the build of the packages leaves out
    for file in "$root"/tests/packages/*.py; do
        grep -q '^from lab import .*\bmain\b' "$file" || continue
        DRAFT_ALL=1 DRAFT_PACKAGES=$package_dir DRAFT_BIN=$root/build/release/bin DRAFT_SOURCE=$root \
            DRAFT_TMP=$root/build/tmp /usr/bin/python3 "$file" || die "${file#"$root"/} failed"
        passed=$((passed + 1))
    done
    echo "$passed passed, 0 failed"
}
