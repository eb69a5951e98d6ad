# shellcheck shell=bash disable=SC2154,SC2034
# Tests on systems and libraries that this machine does not have.

# lend_node ROOT: this machine's Node.js, because Debian's is too old for the foreign clients.
lend_node() {
    local node
    node=$(realpath "$(command -v node)")
    tar -c -C "${node%/bin/node}" bin/{node,npm,npx} lib/node_modules/npm | tar -x -C "$1/usr/local"
}

# clean_debian_test SUITE [ARGUMENT]: tests/systems/stranger.sh as a normal user of that Debian, on the files that
# git knows, as they are now. The system stays in build/systems, so a second run builds only what has changed.
clean_debian_test() {
    local folder=$root/build/systems/$1 git=(git -c safe.directory='*')
    [ "$(id -u)" = 0 ] || die "the test in a clean Debian needs root: run it with sudo"
    install -d -m 700 "$root/build/systems" # root runs git there, and its user's id may be somebody's here
    if [ ! -d "$folder" ]; then
        debian_root "$1" mount
        rm -rf "$folder.new" && mkdir -p "$folder.new"
        tar -xf "$debian_root_tar" -C "$folder.new"
        git clone --quiet --no-hardlinks "$root" "$folder.new/draft"
        mv "$folder.new" "$folder"
    fi
    "${git[@]}" -C "$folder/draft" fetch --quiet "$root" "$(git stash create | grep . || echo HEAD)"
    "${git[@]}" -C "$folder/draft" checkout --quiet --force FETCH_HEAD
    [ "${2:-}" != --full ] || lend_node "$folder"
    run_script tests/systems/enter.sh "$folder" tests/systems/stranger.sh "${2:-}"
}

debian12_test() { clean_debian_test bookworm "$1"; }
debian13_test() { clean_debian_test trixie "$1"; }
unstable_test() { clean_debian_test sid "$1"; }

# newest_grpc_test [PATTERN]: the tests of the client, with the newest gRPC of conda-forge.
newest_grpc_test() {
    local prefix=$deps_dir/newest-grpc targets pattern=${1:-^integration/rpc}
    conda_install newest-grpc "$prefix"
    say "testing with $(basename "$prefix"/conda-meta/libgrpc-*.json .json); remove $prefix to look for a newer one"
    configure=(--preset=release -B build/newest-grpc -DDRAFT_STATIC_DCTL=OFF "-DCMAKE_PREFIX_PATH=$prefix"
        "-DDRAFT_RAFT_ROOT=$(raft_prefix)")
    build newest-grpc build.ninja
    mapfile -t targets < <(ninja -C build/newest-grpc -t targets all | sed -n 's|^bin/\(test_integration_rpc[^:]*\):.*|\1|p')
    if [ -n "$1" ]; then build newest-grpc; else build newest-grpc "${targets[@]}"; fi
    run_tests newest-grpc -R "$pattern"
}
