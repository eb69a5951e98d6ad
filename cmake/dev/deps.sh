# shellcheck shell=bash disable=SC2154,SC2034,SC2016
# Installing what is missing: the packages of cmake/packages.txt, and libraft.

# The lines of the groups given. Of several for one package, the last. [test] includes [quick].
packages_of() {
    awk -v want=" ${*/#test/quick test} " '/^#/ || NF == 0 { next }
        /^\[/ { gsub(/[][]/, ""); on = index(want, " " $1 " "); next }
        on { lines[$1] = $0 }
        END { for (package in lines) print lines[package] }' "$root/cmake/packages.txt" | sort
}

# Whether what a package brings is there, wherever it came from.
probe() {
    case $1 in
    '' | -) ;;
    pc:*) PKG_CONFIG_MAXIMUM_TRAVERSE_DEPTH=3 pkg-config --exists "${1#pc:}" 2>/dev/null ;;
    py:*) /usr/bin/python3 -c "import ${1#py:}" 2>/dev/null ;;
    *) PATH=$PATH:/usr/sbin command -v "$1" >/dev/null ;;
    esac
}

# node-llhttp depends on nodejs:any, which NodeSource's package of Node.js does not satisfy.
llhttp_is_blocked() {
    [[ $system =~ ^(bookworm|noble)$ ]] &&
        [[ $(dpkg-query -W -f '${db:Status-Abbrev}${Multi-Arch}' nodejs 2>/dev/null) =~ ^[ih]i\ (no|foreign)?$ ]]
}

# Prints "apt PACKAGE" for what apt can install, and "hand PACKAGE (PROBE)" for the rest.
packages_missing() {
    local installed='' package probe flags
    [ "$system" = other ] ||
        installed=$(dpkg-query -W -f '${db:Status-Abbrev}${Package}\n' 2>/dev/null | sed -n 's/^[ih]i //p')
    packages_of "$@" | while read -r package probe flags; do
        [[ " $flags " != *" skip-$system "* ]] || continue
        if [ "$package" = node-llhttp ] && llhttp_is_blocked; then continue; fi
        if [ "$system" = other ] || [[ " $flags " = *" not-$system "* ]]; then
            probe "$probe" || echo "hand $package ($(sed 's/^pc:/pkg-config: /; s/^py:/Python: /' <<<"$probe"))"
        elif ! grep -qxF "$package" <<<"$installed"; then
            [[ " $flags " = *" any "* ]] && probe "$probe" || echo "apt $package"
        fi
    done
}

# Runs as root. Nothing that is installed here may start a daemon: the servers are only
# used as programs. policy-rc.d (invoke-rc.d(8)) forbids the start during installation; where
# systemd runs, the new units are disabled so that they do not start with the machine either.
install_script='
set -e
export DEBIAN_FRONTEND=noninteractive
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
    trap "rm -f $policy" EXIT
    trap "exit 130" HUP INT TERM # without it, dash skips the other trap
    printf "#!/bin/sh\nexit 101\n" >$policy
    chmod 755 $policy
fi
seconds=$1
shift
install="apt-get install -q -y --no-install-recommends -o DPkg::Lock::Timeout=300"
limited="timeout --foreground $seconds" # so that Ctrl-C reaches it
$limited apt-get update -q || echo "apt-get update failed; trying with the lists there are"
# Only the download has a limit: dpkg must not be interrupted.
$limited $install --download-only "$@" || {
    [ $? != 124 ] || echo "apt-get did not finish within $seconds s (DRAFT_FETCH_SECONDS)"
    exit 1
}
$install "$@"
if [ -d /run/systemd/system ]; then
    for unit in containerd etcd prometheus beanstalkd postgresql pgbouncer mosquitto; do
        case " $* " in
        *" $unit "* | *" $unit-server "*) systemctl disable --now --quiet $unit || true ;;
        esac
    done
    case " $* " in
    *" samba "*) systemctl disable --now --quiet smbd nmbd samba-ad-dc || true ;;
    esac
fi
'

# packages_install GROUP…
packages_install() {
    local found missing by_hand as_root=() log=$deps_dir/install.log
    found=$(packages_missing "$@")
    mapfile -t missing < <(sed -n 's/^apt //p' <<<"$found")
    mapfile -t by_hand < <(sed -n 's/^hand //p' <<<"$found")
    if [ ${#by_hand[@]} -gt 0 ]; then
        say "./dev cannot install these on this system. Install them, then run this again." \
            "The names are Debian's; in brackets is what was looked for:"
        printf '  %s\n' "${by_hand[@]}" >&2
        exit 3
    fi
    if [ ${#missing[@]} -gt 0 ]; then
        if [ "$no_install" = 1 ]; then
            say "missing packages (apt-get install --no-install-recommends …):"
            printf '  %s\n' "${missing[@]}" >&2
            exit 3
        fi
        if [ "$(id -u)" != 0 ]; then
            say "packages to install:"
            printf '  %s\n' "${missing[@]}" >&2
            command -v sudo >/dev/null ||
                die "installing them needs root and there is no sudo: have them installed, then run this again"
            as_root=(sudo)
        fi
        say "installing ${#missing[@]} packages (progress: $log): ${missing[*]}"
        mkdir -p "$deps_dir"
        if ! "${as_root[@]}" sh -c "$install_script" sh "${DRAFT_FETCH_SECONDS:-1800}" "${missing[@]}" \
            >"$log" 2>&1 </dev/null; then
            tail -n 15 "$log" >&2
            die "apt-get could not install them (whole log: $log)"
        fi
        found=$(packages_missing "$@" | sed -n 's/^apt //p' | tr '\n' ' ')
        [ -z "$found" ] || # it goes on, because another package may provide them
            say "warning: apt-get reported no error, but dpkg does not list: $found(whole log: $log)"
    fi
}

cannot_unpack() { die "cannot unpack $1. Unless the disk is full, remove it and run this again"; }

# Only its C sources are needed. The variable is for CMake and debian/rules.
llhttp_unpack() {
    export DRAFT_LLHTTP=$deps_dir/llhttp/usr/share
    [ ! -d "$deps_dir/llhttp" ] || return 0
    [ "$no_install" = 0 ] || die "llhttp is neither installed nor in build/deps/llhttp; run ./dev deps"
    say "fetching llhttp"
    rm -rf "$deps_dir/llhttp.new" "$deps_dir"/node-llhttp_*.deb
    private_apt deb "$system" "unpack it into build/deps/llhttp" download node-llhttp
    dpkg -x "$deps_dir"/node-llhttp_*.deb "$deps_dir/llhttp.new" || cannot_unpack "$deps_dir"/node-llhttp_*.deb
    mv "$deps_dir/llhttp.new" "$deps_dir/llhttp"
}

# deps_install GROUP…: packages of the groups, then libraft; for tests also some sources.
deps_install() {
    packages_install "$@"
    raft_install
    if llhttp_is_blocked; then llhttp_unpack; fi
    case " $* " in *" test "* | *" lint "* | *" fuzz "*) sources_install ;; esac
}
