# shellcheck shell=bash disable=SC2154,SC2034
# The platform's container image, and the tests of the files in deploy/.

# image_build_arm64 TARGET…: in build/arm64-image, with the libraries of all plugins.
image_build_arm64() {
    local arch_variant=-image DRAFT_ARCH_CFLAGS=${DRAFT_ARCH_CFLAGS:--O2}
    local arch_libraries=("${arch_libraries[@]}" libpq-dev libhiredis-dev libnats-dev
        librdkafka-dev libmariadb-dev libmosquitto-dev haproxy base-files ca-certificates tzdata)
    arch_build arm64 "$@"
}

# ./dev image [--arch arm64]: build/image, an OCI layout with the name "draft".
# shellcheck disable=SC2120 # ./dev passes the arguments
cmd_image() {
    local from=(--from build/release/image)
    [ $# = 0 ] || [ "$*" = "--arch arm64" ] || usage_error "image: takes only --arch arm64"
    deps_install build
    build release image_programs
    if [ $# != 0 ]; then
        image_build_arm64 image_programs
        from+=(--from build/arm64-image/image)
    fi
    build/release/bin/dctl release "${from[@]}" --to build/image
}

# ./dev test --containers [CASE]
containers_test() {
    local file files=(forms pods kubelet)
    [[ $1 =~ ^(forms|pods|kubelet)?$ ]] || usage_error "test --containers: forms, pods or kubelet, not '$1'"
    [ -z "$1" ] || files=("$1")
    conda_install containers "$deps_dir/containers"
    if [ "${files[-1]}" = kubelet ]; then
        conda_install containers-earlier "$deps_dir/containers-earlier"
        packages_install kubelet
    fi
    cmd_image
    build release echo
    mkdir -p build/tmp
    export DRAFT_LAYOUT=$root/build/image DRAFT_BUILD=$root/build/release
    export DRAFT_TOOLS=$deps_dir/containers/bin DRAFT_EARLIER_TOOLS=$deps_dir/containers-earlier/bin
    for file in "${files[@]}"; do run_script "tests/pods/$file.py"; done
}

# dctl release --arch arm64, with a chassis that is built for it.
arm64_release_test() {
    image_build_arm64 package_in_build sql-sqlite
    build release dctl package_in_build sql-sqlite sql-postgres
    mkdir -p build/tmp
    run_script tests/pods/arm64.py
}
