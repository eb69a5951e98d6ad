# shellcheck shell=bash disable=SC2154,SC2034,SC2016
# Which system this is, and its archive of packages.

# system: the code name of a system that ./dev knows, or of the one that it is made from, else "other".
# archive: debian or ubuntu for these two and what is made from them, else "none".
read -r system archive < <(
    # shellcheck source=/dev/null
    . "${DRAFT_OS_RELEASE:-/etc/os-release}" 2>/dev/null || true
    name=${UBUNTU_CODENAME:-${DEBIAN_CODENAME:-${VERSION_CODENAME:-}}}
    case "$name: ${ID:-} ${ID_LIKE:-} " in
    bookworm:* | trixie:*) echo "$name debian" ;;
    noble:*) echo noble ubuntu ;;
    *" ubuntu "*) echo other ubuntu ;;
    *" debian "*) echo other debian ;;
    *) echo other none ;;
    esac
)
has_apt=1
[ "$archive" != none ] || has_apt=0
deps_dir=${DRAFT_DEPS:-$root/build/deps}

# limited COMMAND…: for what fetches from the network.
limited() {
    local seconds=${DRAFT_FETCH_SECONDS:-1800} code=0
    timeout --foreground --kill-after=10 "$seconds" "$@" || code=$?
    [ $code != 124 ] || echo "$1 did not finish within $seconds s (DRAFT_FETCH_SECONDS)" >&2
    return $code
}

# apt_sources FORMAT [FILTER]: of the archive's main sources. A PPA or a vendor's archive may have the
# same code name and component.
apt_sources() {
    apt-get indextargets --format "$1" 'Created-By: Packages' "${@:2}" 'Component: main' "Origin: ${archive^}"
}

# The code name in the archive. Debian unstable has that of testing in its os-release.
system_suite() {
    if [ "$system" != other ]; then echo "$system"; else apt_sources '$(CODENAME)' | sed -n '/-/!{p;q}'; fi
}

system_mirror() { apt_sources '$(REPO_URI)' "Codename: $(system_suite)" | sed -n 1p; }

# private_apt deb|deb-src SUITE ADVICE ARGUMENT…: apt-get in build/deps, with one source at the
# machine's own mirror and with lists and a cache of its own. The archive's signature is checked.
# SUITE may be several. With apt_arch set, for that architecture and as if nothing were installed.
private_apt() {
    local apt=$deps_dir/apt components=main keyring uri log
    local kind=$1 suites=$2 advice=$3 suite
    shift 3
    [ "$has_apt" = 1 ] || die "${*: -1} cannot be fetched on this system; $advice"
    [ "$archive" != ubuntu ] || components="main universe"
    keyring=/usr/share/keyrings/$archive-archive-keyring.gpg
    uri=$(system_mirror)
    [ -n "$uri" ] || die "apt knows no main source of ${archive^} (run apt-get update), so there is" \
        "nowhere to fetch ${*: -1} from; $advice"
    rm -rf "$apt/new" # only whole downloads leave it
    mkdir -p "$apt/lists/partial" "$apt/cache/archives/partial" "$apt/etc" "$apt/new"
    for suite in $suites; do
        echo "$kind [signed-by=$keyring] $uri $suite $components"
    done >"$apt/etc/sources.list"
    log=$apt/log
    local options=(-o "Dir::Etc::sourcelist=$apt/etc/sources.list" -o Dir::Etc::sourceparts=-
        -o "Dir::Etc::preferences=$apt/etc/none" -o Dir::Etc::preferencesparts=-
        -o "Dir::State::lists=$apt/lists" -o "Dir::Cache=$apt/cache" -o APT::Sandbox::User=
        -o Acquire::Retries=3)
    [ -z "${apt_arch:-}" ] || options+=(-o "APT::Architecture=$apt_arch"
        -o "APT::Architectures=$apt_arch" -o Dir::State::status=/dev/null -o Debug::NoLocking=1
        -o "Dir::State::extended_states=$apt/extended_states" -o Acquire::Languages=none)
    if ! limited apt-get "${options[@]}" update >"$log" 2>&1 ||
        ! (cd "$apt/new" && limited apt-get "${options[@]}" "$@") >>"$log" 2>&1; then
        tail -n 5 "$log" >&2
        die "could not fetch ${*: -1} from $suites (whole log: $log); $advice"
    fi
    find "$apt/new" -mindepth 1 -maxdepth 1 -exec mv -t "$deps_dir" {} +
}

# need_debian WHAT
need_debian() {
    [[ $system =~ ^(bookworm|trixie)$ ]] || die "$1 needs Debian 12 or 13"
}

# debian_root SUITE PACKAGE: build/deps/SUITE-PACKAGE.tar, a minimal Debian with that package. It comes from
# the machine's own mirror, once. Its mounts and processes live in namespaces that end with mmdebstrap.
debian_root() {
    local log=$deps_dir/$1.log mirror
    debian_root_tar=$deps_dir/$1-$2.tar
    [ ! -f "$debian_root_tar" ] || return 0
    need_debian "making a clean Debian"
    [ "$(id -u)" = 0 ] || die "making a clean Debian needs root: run this with sudo"
    deps_install chroot
    [ "$no_install" = 0 ] || die "$debian_root_tar is missing; run this without --no-install"
    mirror=$(system_mirror)
    [ -n "$mirror" ] || die "apt knows no source of $system main: run apt-get update"
    say "fetching a clean Debian ($1)"
    mkdir -p "$root/build/tmp"
    apt-config dump | grep -E '^Acquire::(https?::|Check-)' >"$root/build/tmp/apt.conf" || true
    TMPDIR=$root/build/tmp unshare --mount --pid --fork --kill-child --mount-proc \
        mmdebstrap --mode=root --variant=apt --format=tar "--include=$2" \
        --aptopt="$root/build/tmp/apt.conf" --dpkgopt=force-unsafe-io \
        "$1" "$debian_root_tar.new" "$mirror" >"$log" 2>&1 </dev/null || {
        tail -n 15 "$log" >&2
        die "mmdebstrap failed (whole log: $log)"
    }
    mv "$debian_root_tar.new" "$debian_root_tar"
}
