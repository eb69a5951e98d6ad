# shellcheck shell=bash disable=SC2154
# Programs that tests run against and Debian does not have: the group [foreign] of
# cmake/packages.txt, installed from conda-forge into build/deps/foreign.

foreign_install() {
    local wanted package log=$deps_dir/foreign.log
    export DRAFT_FOREIGN=$deps_dir/foreign
    mapfile -t wanted < <(packages_of foreign)
    [ "$(cat "$DRAFT_FOREIGN/installed" 2>/dev/null)" != "${wanted[*]}" ] || return 0
    [ "$no_install" = 0 ] || die "${wanted[*]} are not in build/deps/foreign; run this without --no-install"
    command -v micromamba >/dev/null || die "the tests against ${wanted[*]} need micromamba, which" \
        "installs them from conda-forge, and it is not on the PATH. Install it, or run plain ./dev test"
    say "installing from conda-forge: ${wanted[*]}"
    mkdir -p "$deps_dir"
    rm -rf "$DRAFT_FOREIGN"
    limited micromamba create --yes --quiet --prefix "$DRAFT_FOREIGN" --override-channels \
        --channel conda-forge "${wanted[@]}" >"$log" 2>&1 </dev/null || {
        tail -n 15 "$log" >&2
        die "micromamba could not install them (whole log: $log)"
    }
    for package in "${wanted[@]%%=*}"; do
        compgen -G "$DRAFT_FOREIGN/conda-meta/$package-[0-9]*.json" >/dev/null ||
            die "micromamba has left out $package (whole log: $log)"
    done
    echo "${wanted[*]}" >"$DRAFT_FOREIGN/installed"
}
