# shellcheck shell=bash disable=SC2154
# The C sources that firmware is built from, unpacked under build/deps. Debian's binary packages
# hold only libraries for Linux, so these come from its source packages (private_apt of raft.sh).

source_archive() {
    find "$root/build/deps" -maxdepth 1 -name "$1_*.orig.tar.*" ! -name '*.asc' -print -quit
}

sources_install() {
    local name folder
    for name in nanopb mbedtls; do
        folder=$root/build/deps/$name
        [ ! -d "$folder" ] || continue
        [ "$no_install" = 0 ] || die "the sources of $name are not in build/deps; run ./dev deps"
        say "fetching the sources of $name"
        mkdir -p "$folder.new"
        [ -n "$(source_archive $name)" ] || private_apt deb-src bookworm \
            "a ${name}_*.orig.tar.* put into build/deps is used instead" source --download-only $name
        tar -xf "$(source_archive $name)" -C "$folder.new" --strip-components=1 --no-same-owner
        mv "$folder.new" "$folder"
    done
}
