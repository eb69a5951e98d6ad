# shellcheck shell=bash disable=SC2154,SC2034,SC2016
# Other processors: cross builds in build/ARCH, and their tests under qemu-user.
#
# The foreign libraries are unpacked in build/deps/ARCH/root. The machine gets no further
# architecture of dpkg and no entry of binfmt.

architectures=(armhf s390x arm64)
arch_libraries=(libc6-dev libgrpc-dev libprotobuf-c-dev libprotoc-dev liblmdb-dev libuv1-dev
    libyaml-dev libjansson-dev libssl-dev libpcre2-dev libcmocka-dev
    libcurl4-openssl-dev libnghttp2-dev libwslay-dev zlib1g-dev libsqlite3-dev libmosquitto-dev)
arch_variant='' # follows ARCH in the names of both folders, for a build with more libraries
# codegen and dctl_completion start foreign programs, which needs binfmt.
arch_left_out='^unit/(codegen|dctl_completion)$'

arch_triplet() {
    case $1 in
    arm64) echo aarch64-linux-gnu ;;
    armhf) echo arm-linux-gnueabihf ;;
    s390x) echo s390x-linux-gnu ;;
    esac
}

# arch_unpack DEB ROOT. It runs no script, and notes the package for dpkg-query, which dctl release asks.
arch_unpack() {
    local database=$2/var/lib/dpkg name
    name=$(dpkg-deb --show --showformat='${Package}' "$1")
    [ "$(dpkg-deb --field "$1" Multi-Arch)" != same ] || name+=:$apt_arch
    mkdir -p "$database/info"
    echo 1 >"$database/info/format"
    dpkg-deb --vextract "$1" "$2" | sed 's|^[.]/$|/.|; s|^[.]/|/|; s|/$||' >"$database/info/$name.list"
    printf '%s\nStatus: install ok installed\n\n' "$(dpkg-deb --field "$1")" >>"$database/status"
}

arch_sysroot() {
    local apt_arch=$1 deps_dir=$root/build/deps/$1$arch_variant deb link
    local suites=$system raft=libraft-dev llhttp=(libllhttp-dev)
    need_debian "building for $1"
    [ "$system" != bookworm ] || suites+=" bookworm-backports" raft+=/bookworm-backports llhttp=()
    ! grep -qsxF "${arch_libraries[*]}" "$deps_dir/root/libraries" || return 0
    [ "$no_install" = 0 ] || die "the libraries for $1 are not in build/deps/$1"
    say "fetching the libraries for $1"
    private_apt deb "$suites" "the mirror must have $1" \
        install --download-only -y --no-install-recommends "${arch_libraries[@]}" "${llhttp[@]}" \
        -t "$system" "$raft"
    rm -rf "$deps_dir/new"
    for deb in "$deps_dir"/apt/cache/archives/*.deb; do arch_unpack "$deb" "$deps_dir/new"; done
    find "$deps_dir/new" -lname '/*' | while read -r link; do
        ln -sfnr "$deps_dir/new$(readlink "$link")" "$link"
    done
    : >"$deps_dir/new/etc/ld.so.cache" # else the loader reads this machine's, in another byte order
    echo "${arch_libraries[*]}" >"$deps_dir/new/libraries"
    rm -rf "$deps_dir/root" "$root/build/$1$arch_variant/build.ninja" # CMake looks for them again
    mv "$deps_dir/new" "$deps_dir/root"
}

# arch_build ARCH [TARGET…]. DRAFT_ARCH_CFLAGS counts when build/ARCH is first configured.
arch_build() {
    local arch=${1:-} folder=${1:-}$arch_variant sysroot=$root/build/deps/${1:-}$arch_variant/root
    [ -n "$(arch_triplet "$arch")" ] || usage_error "--arch: one of ${architectures[*]}"
    shift
    [ $# != 0 ] || set -- blueprint catalyst catalyst-mqtt fuse draco drasi dctl
    deps_install build "$arch"
    arch_sysroot "$arch"
    build release protoc-gen-chassis
    local configure=(--preset release -B "build/$folder" --toolchain "$root/cmake/Cross.cmake"
        "-DDRAFT_TRIPLET=$(arch_triplet "$arch")" "-DDRAFT_SYSROOT=$sysroot"
        "-DDRAFT_LLHTTP_ROOT=${DRAFT_LLHTTP:-/usr/share}" -DCMAKE_BUILD_TYPE=None
        "-DCMAKE_C_FLAGS=${DRAFT_ARCH_CFLAGS:--O1}"
        "-DCHASSIS_PROTOC_GEN=$root/build/release/bin/protoc-gen-chassis")
    build "$folder" "$@"
    say "built: build/$folder/bin"
}

# arch_test PATTERN
arch_test() {
    local arch
    for arch in "${architectures[@]}"; do
        arch_build "$arch" blueprint catalyst fuse draco drasi dctl unit_tests
        say "$arch: the unit tests, but for $arch_left_out"
        run_tests "$arch" -L '^unit$' -R "${1:-.}" -E "$arch_left_out"
    done
    [ -z "$1" ] || return 0
    build release blueprint catalyst dctl
    run_script tests/board/moved.py "${architectures[@]}"
    [[ " ${architectures[*]} " == *" arm64 "* ]] || return 0
    run_script tests/board/cross.py
    arm64_release_test
}

board_test() {
    [ "$(id -u)" = 0 ] || die "test --board needs root, to make its image: run it with sudo"
    deps_install board
    debian_root "$system" systemd-sysv
    package_build
    build release blueprint catalyst dctl echo
    say "making the image of the board"
    mkdir -p build/board
    tests/board/image.sh "$debian_root_tar" "$package_dir" build/board >build/board/image.log 2>&1 ||
        die "the image could not be made (log: build/board/image.log)"
    DRAFT_BOARD=$root/build/board run_script tests/board/board.py
    DRAFT_BOARD=$root/build/board run_script tests/board/update.py
}
