# shellcheck shell=bash disable=SC2154,SC2034,SC2016
# libraft 0.22.1. An installed one is used. Otherwise it goes to build/deps/raft, from a .deb or an
# archive of its sources in build/deps, which is fetched from the machine's own mirror if there is none.

raft_version=0.22.1

# raft_in PREFIX: whether that version is there, as a static library.
raft_in() {
    local header=$1/include/raft.h
    [ -f "$header" ] && [ "$(awk '$1 == "#define" && $2 ~ /^RAFT_VERSION_(MAJOR|MINOR|RELEASE)$/ {
        v = v (v == "" ? "" : ".") $3 } END { print v }' "$header")" = "$raft_version" ] &&
        [ -n "$(find "$1"/lib*/ -maxdepth 2 -name libraft.a -print -quit 2>/dev/null)" ]
}

# Prints the prefix of the libraft to build with; fails if there is none.
raft_prefix() {
    local prefix
    for prefix in ${DRAFT_LIBRAFT:+"$DRAFT_LIBRAFT"} "$deps_dir/raft/usr" /usr/local /usr; do
        ! raft_in "$prefix" || { echo "$prefix" && return; }
    done
    return 1
}

raft_file() {
    find "$deps_dir/" -maxdepth 1 \( -name "raft[-_]$raft_version*.tar.gz" -o \
        -name "libraft-dev_$raft_version-*_$(dpkg --print-architecture 2>/dev/null).deb" \) -print -quit 2>/dev/null || true
}

raft_must_be_built() {
    ! raft_prefix >/dev/null && [[ $(raft_file) = *.tar.gz || $system = noble ]]
}

# A line for the list of what is missing.
raft_missing() {
    raft_prefix >/dev/null || { [ "$no_install" = 0 ] && [ -n "$(raft_file)" ]; } ||
        echo "  libraft $raft_version (libraft.a of cowsql/raft, or its sources at build/deps/raft-$raft_version.tar.gz)$(
            [ "$has_apt" = 0 ] || echo ", which ./dev deps fetches")"
}

raft_fetch() {
    local advice="install libraft $raft_version (cowsql/raft) with its static library, or put its sources"
    advice+=" at build/deps/raft-$raft_version.tar.gz"
    case $system in
    bookworm) private_apt deb bookworm-backports "$advice" download "libraft-dev=$raft_version*" ;;
    noble) private_apt deb-src resolute "$advice" source --download-only raft ;; # its own is too old
    *) private_apt deb "$(system_suite)" "$advice" download "libraft-dev=$raft_version*" ;;
    esac
    [ -n "$(raft_file)" ] || die "the mirror has another libraft than $raft_version: $advice"
}

# Only the core is used, so the parts on libuv and LZ4 are left out.
raft_build() {
    local source=$deps_dir/raft/source log=$deps_dir/raft.log
    mkdir -p "$source"
    tar -xf "$1" -C "$source" --strip-components=1 --no-same-owner || cannot_unpack "$1"
    (cd "$source" && autoreconf -i &&
        ./configure --prefix="$deps_dir/raft/usr" --libdir="$deps_dir/raft/usr/lib" --with-pic \
            --disable-shared --disable-uv && make -j "$jobs" install) >"$log" 2>&1 || {
        tail -n 15 "$log" >&2
        die "libraft does not build (whole log: $log)"
    }
    rm -rf "$source"
}

raft_install() {
    local file
    ! raft_prefix >/dev/null || return 0
    [ "$no_install" = 0 ] || die "libraft $raft_version is neither installed nor in build/deps/raft; run ./dev deps"
    say "fetching libraft $raft_version"
    mkdir -p "$deps_dir"
    [ -n "$(raft_file)" ] || raft_fetch
    file=$(raft_file)
    rm -rf "$deps_dir/raft" "$deps_dir/raft.new"
    if [[ $file = *.deb ]]; then
        dpkg -x "$file" "$deps_dir/raft.new" || cannot_unpack "$file"
        mv "$deps_dir/raft.new" "$deps_dir/raft"
    else
        raft_build "$file"
    fi
    raft_prefix >/dev/null || die "$file is not libraft $raft_version: remove it and try again"
}
