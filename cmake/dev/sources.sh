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
    [ -n "$(source_archive "$name")" ] || private_apt deb-src "$system" \
        "put its sources at build/deps/$name-VERSION.tar.gz" source --download-only "$name"
    tar -xf "$(source_archive "$name")" -C "$folder.new" --strip-components=1 --no-same-owner \
        --wildcards "$@" || cannot_unpack "$(source_archive "$name")"
    mv "$folder.new" "$folder"
}

sources_install() {
    local name missing=()
    for name in nanopb mbedtls grpc; do
        [ -d "$deps_dir/$name" ] || [ -n "$(source_archive $name)" ] || missing+=("$name-VERSION.tar.gz")
    done
    [ "$system" != other ] || [ ${#missing[@]} = 0 ] || die "tests need the sources of nanopb 0.4," \
        "mbedTLS 2.28 or 3.6 and gRPC 1.51. Put these into build/deps: ${missing[*]}"
    source_install nanopb
    source_install mbedtls
    source_install grpc '*/src/ruby/pb' '*/src/python/grpcio_tests/tests' '*/src/proto/grpc/testing'
}
