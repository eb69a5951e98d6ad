# shellcheck shell=bash disable=SC2154
# Sources that no binary package holds, unpacked under build/deps from the system's source packages:
# nanopb and mbedTLS for firmware, and gRPC for its interoperability clients.

source_archive() {
    find "$deps_dir/" -maxdepth 1 -name "$1[-_][0-9]*.tar.*" ! -name '*.debian.*' ! -name '*.asc' \
        ! -name '*.orig-*' -print -quit 2>/dev/null
}

# source_install NAME [PATTERN…]: all of the archive, or the members that match.
source_install() {
    local name=$1 folder=$deps_dir/$1
    shift
    [ ! -d "$folder" ] || return 0
    [ "$no_install" = 0 ] || die "the sources of $name are not in build/deps; run ./dev deps"
    say "fetching the sources of $name"
    rm -rf "$folder.new"
    mkdir -p "$folder.new"
    [ -n "$(source_archive "$name")" ] || private_apt deb-src "$(system_suite)" \
        "put its sources at build/deps/$name-VERSION.tar.gz" source --download-only "$name"
    tar -xf "$(source_archive "$name")" -C "$folder.new" --strip-components=1 --no-same-owner \
        --wildcards "$@" || cannot_unpack "$(source_archive "$name")"
    mv "$folder.new" "$folder"
}

needs_sources() { [[ " $* " =~ \ (test|lint|fuzz)\  ]]; } # GROUP…

# Lines for the list of what is missing.
sources_missing() {
    local source name
    for source in "nanopb 0.4" "mbedtls 2.28 or 3.6" "grpc 1.51"; do
        name=${source%% *}
        [ -d "$deps_dir/$name" ] || [ -n "$(source_archive "$name")" ] ||
            echo "  the sources of $source (build/deps/$name-VERSION.tar.gz)$(
                [ "$has_apt" = 0 ] || echo ", which ./dev deps fetches")"
    done
}

sources_install() {
    source_install nanopb
    source_install mbedtls
    source_install grpc '*/src/ruby/pb' '*/src/python/grpcio_tests/tests' '*/src/proto/grpc/testing'
}
