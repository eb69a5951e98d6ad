#!/usr/bin/env bash
# install.sh PACKAGE_JSON: its packages, into ./node_modules.
# npm takes minutes even with its own cache, so other clones unpack the result for a month.
set -euo pipefail
cache=${XDG_CACHE_HOME:-${HOME:-$PWD}/.cache}/draft-npm
archive=$cache/$({ cat "$1" && node --version && uname -m; } | sha256sum | cut -c-32).tar

# The checksum is of the whole file: tar accepts one that ends between two members.
unpack() {
    [ "$(cksum <"$archive")" = "$(cat "$archive.sum" || echo none)" ] && tar -xf "$archive" --no-same-owner
}

# Whether each direct dependency is there. The files have one on a line.
complete() {
    local name
    [ -d node_modules ] || return 1
    while read -r name; do
        [ -f "node_modules/$name/package.json" ] || return 1
    done < <(sed -n '/"dependencies"/,/}/s/^ *"\([^"]*\)": ".*/\1/p' package.json)
}

pack() {
    mkdir -p "$cache" && part=$(mktemp "$archive.XXXXXX") || return 1
    trap 'rm -f "$part"' EXIT
    tar -cf "$part" node_modules && cksum <"$part" >"$archive.sum" && mv "$part" "$archive"
}

find "$cache/" -maxdepth 1 -name '*.tar*' -mtime +30 -delete 2>/dev/null || true
rm -rf node_modules package-lock.json
cp "$1" package.json
if unpack 2>/dev/null && complete; then # npm may have left out an optional package without a word
    echo "npm's packages are from $archive. To install them anew, delete it and $PWD" >&2
    exit
fi
rm -rf node_modules
if ! timeout --foreground --kill-after 5 "${DRAFT_FETCH_SECONDS:-1800}" \
    npm install --no-audit --no-fund --loglevel=error >&2 || ! complete; then
    echo "npm could not install the packages of $1, or not in time (DRAFT_FETCH_SECONDS)" >&2
    exit 1
fi
pack 2>/dev/null || echo "npm's packages are installed, but $cache is full or cannot be written" >&2
