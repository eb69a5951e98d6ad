# shellcheck shell=bash disable=SC2154,SC2034,SC2016
# Installing what is missing: the packages of cmake/packages.txt, and libraft.

# The lines of the groups given. Of several for one package, the last. [test] includes [quick], and that [up].
packages_of() {
    local groups=("${@/#test/quick test}")
    awk -v want=" ${groups[*]/#quick/up quick} " '/^#/ || NF == 0 { next }
        /^\[/ { gsub(/[][]/, ""); on = index(want, " " $1 " "); next }
        on { lines[$1] = $0 }
        END { for (package in lines) print lines[package] }' "$root/cmake/packages.txt" | sort
}

# Whether what a package brings is there, wherever it came from.
probe() {
    case $1 in
    pc:*) PKG_CONFIG_MAXIMUM_TRAVERSE_DEPTH=3 pkg-config --exists "${1#pc:}" 2>/dev/null ;;
    py:*) /usr/bin/python3 -c "import ${1#py:}" 2>/dev/null ;;
    file:*) [ -e "${1#file:}" ] ;;
    lib:*) [[ $(cc "-print-file-name=${1#lib:}" 2>/dev/null) = /* ]] ;;
    include:*) [ -f "/usr/include/${1#include:}" ] ||
        printf '#if !__has_include(<%s>)\n#error\n#endif\n' "${1#include:}" | cc -E - >/dev/null 2>&1 ;;
    *) PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin command -v "$1" >/dev/null ;;
    esac
}

# node-llhttp depends on nodejs:any, which NodeSource's package of Node.js does not satisfy.
llhttp_is_blocked() {
    [[ $system =~ ^(bookworm|noble)$ ]] &&
        [[ $(dpkg-query -W -f '${db:Status-Abbrev}${Multi-Arch}' nodejs 2>/dev/null) =~ ^[ih]i\ (no|foreign)?$ ]]
}

# packages_absent GROUP…: a line "PACKAGE STATE SOURCE PROBE" for each package that dpkg does not list.
# STATE is needed, optional, or found if the probe finds it all the same. SOURCE is apt or hand.
packages_absent() {
    local installed='' package probe flags state source
    [ "$has_apt" = 0 ] ||
        installed=$(dpkg-query -W -f '${db:Status-Abbrev}${Package}\n' 2>/dev/null | sed -n 's/^[ih]i //p')
    packages_of "$@" | while read -r package probe flags; do
        [[ " $flags " != *" skip-$system "* && $'\n'$installed$'\n' != *$'\n'"$package"$'\n'* ]] || continue
        if [ "$package" = node-llhttp ] && llhttp_is_blocked; then continue; fi
        state=needed source=apt
        [[ " $flags " != *" optional "* ]] || state=optional
        [[ $has_apt = 1 && " $flags " != *" not-$system "* ]] || source=hand
        [ "$state" = needed ] || ! grep -qsxF "$package" "$deps_dir/unavailable" || source=hand
        if [ -z "$probe" ]; then
            [ "$source" = apt ] || continue
        elif probe "$probe"; then
            # The systems that the tests have seen get their own package, if this user may install it.
            [[ $source = apt && $system != other && " $flags " != *" any "* ]] || continue
            state=found
        fi
        echo "$package $state $source $probe"
    done
}

# Whether this user may install packages. sudo asks for a password only if the answer can be yes,
# or if ./dev cannot go on without it.
may_install() { # ABSENT
    [ "$(id -u)" != 0 ] || return 0
    command -v sudo >/dev/null || return 1
    ! sudo -n true 2>/dev/null || return 0
    [[ $1 = *" needed apt"* || " $(id -nG) " =~ \ (sudo|admin|wheel)\  ]] || return 1
    say "sudo is needed to install: $(awk '$3 == "apt" { print $1 }' <<<"$1" | xargs)"
    sudo true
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
# A name that this system lacks must not keep the others from being installed.
known=$(apt-cache show "$@" 2>/dev/null | sed -n "s/^Package: //p" | sort -u)
[ -z "$known" ] || set -- $known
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

apt_install() { # PACKAGE…
    local as_root=() log=$deps_dir/install.log
    [ "$(id -u)" = 0 ] || as_root=(sudo)
    say "installing $# packages (progress: $log): $*"
    mkdir -p "$deps_dir"
    "${as_root[@]}" sh -c "$install_script" sh "${DRAFT_FETCH_SECONDS:-1800}" "$@" >"$log" 2>&1 </dev/null ||
        { tail -n 15 "$log" >&2 && say "apt-get could not install them (whole log: $log)" && return 1; }
}

# downloads_missing GROUP…: what is missing beside packages, and will not be fetched.
downloads_missing() {
    [ "$has_apt" = 0 ] || [ "$no_install" = 1 ] || return 0
    [[ " $* " != *" build "* ]] || raft_missing
    ! needs_sources "$@" || sources_missing
}

# report_missing ABSENT GROUP…: names all that is missing. Stops, unless all of that is optional.
report_missing() {
    local downloads by_apt optional
    downloads=$(downloads_missing "${@:2}")
    by_apt=$(awk '$2 != "found" && $3 == "apt" { print $1 }' <<<"$1" | xargs)
    optional=$(awk '$2 == "optional" { print $1 }' <<<"$1" | xargs)
    if [[ $1 != *" needed "* && -z $downloads ]]; then
        [ -z "$optional" ] || say "going on without these optional packages: $optional"
        return 0
    fi
    say "these are missing. The names are Debian's; in brackets is what was looked for:"
    awk '$2 == "needed" || $2 == "optional" { probe = $4
        sub(/^pc:/, "pkg-config: ", probe); sub(/^py:/, "Python: ", probe); sub(/^(file|lib|include):/, "", probe)
        print "  " $1 (probe == "" ? "" : " (" probe ")") ($2 == "optional" ? ", optional" : "") }' <<<"$1" >&2
    [ -z "$downloads" ] || printf '%s\n' "$downloads" >&2
    [ -z "$by_apt" ] || say "as root: apt-get update && apt-get install --no-install-recommends $by_apt"
    say "error: install them, then run this again"
    exit 3
}

# packages_install GROUP…
packages_install() {
    local absent wanted unlisted
    absent=$(packages_absent "$@")
    mapfile -t wanted < <(awk '$3 == "apt" { print $1 }' <<<"$absent")
    if [ ${#wanted[@]} != 0 ] && [ "$no_install" = 0 ] && may_install "$absent"; then
        if apt_install "${wanted[@]}"; then
            absent=$(packages_absent "$@")
            awk '$2 == "optional" && $3 == "apt" { print $1 }' <<<"$absent" >>"$deps_dir/unavailable"
            unlisted=$(awk '$3 == "apt" { print $1 }' <<<"$absent" | xargs)
            [ -z "$unlisted" ] || say "warning: apt-get reported no error, but dpkg does not list: $unlisted"
            absent=$(awk '$4 != "" { $3 = "hand"; print }' <<<"$absent") # others may provide the rest
        fi
    fi
    report_missing "$absent" "$@"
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
    if raft_must_be_built; then packages_install "$@" raft; else packages_install "$@"; fi
    raft_install
    if llhttp_is_blocked; then llhttp_unpack; fi
    if needs_sources "$@"; then sources_install; fi
}
