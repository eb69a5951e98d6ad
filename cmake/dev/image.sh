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
    local tools=$deps_dir/containers
    conda_install containers "$tools"
    cmd_image
    build release echo
    mkdir -p build/tmp
    export DRAFT_LAYOUT=$root/build/image DRAFT_TOOLS=$tools/bin DRAFT_BUILD=$root/build/release
    case $1 in
    "") run_script tests/pods/forms.py && run_script tests/pods/pods.py ;;
    forms | pods) run_script "tests/pods/$1.py" ;;
    *) usage_error "test --containers: forms or pods, not '$1'" ;;
    esac
}

# dctl release --arch arm64, with a chassis that is built for it.
arm64_release_test() {
    image_build_arm64 package_in_build sql-sqlite
    build release dctl package_in_build sql-sqlite sql-postgres
    mkdir -p build/tmp
    run_script tests/pods/arm64.py
}
