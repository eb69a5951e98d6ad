# shellcheck shell=bash disable=SC2154
# Programs that tests run against and Debian does not have: the group [foreign] of
# cmake/packages.txt, installed from conda-forge into build/deps/foreign.

foreign_install() {
    export DRAFT_FOREIGN=$deps_dir/foreign
    conda_install foreign "$DRAFT_FOREIGN"
}

# conda_install GROUP FOLDER
conda_install() {
    local wanted package folder=$2 log=$2.log
    mapfile -t wanted < <(packages_of "$1")
    [ "$(cat "$folder/installed" 2>/dev/null)" != "${wanted[*]}" ] || return 0
    [ "$no_install" = 0 ] || die "${wanted[*]} are not in build/deps/$1; run this without --no-install"
    command -v micromamba >/dev/null || die "the tests against ${wanted[*]} need micromamba, which" \
        "installs them from conda-forge, and it is not on the PATH. Install it, or run ./dev test --full"
    say "installing from conda-forge: ${wanted[*]}"
    mkdir -p "$deps_dir"
    rm -rf "$folder"
    limited micromamba create --yes --quiet --prefix "$folder" --override-channels \
        --channel conda-forge "${wanted[@]}" >"$log" 2>&1 </dev/null || {
        tail -n 15 "$log" >&2
        die "micromamba could not install them (whole log: $log)"
    }
    for package in "${wanted[@]%%=*}"; do
        compgen -G "$folder/conda-meta/$package-[0-9]*.json" >/dev/null ||
            die "micromamba has left out $package (whole log: $log)"
    done
    echo "${wanted[*]}" >"$folder/installed"
}
