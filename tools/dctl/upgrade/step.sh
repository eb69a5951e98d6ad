#!/bin/sh
# What dctl machine upgrade and restart do on one machine, as root: step.sh VERB, with its data on
# standard input. It is sent with each command, because the machine's dctl may be of an earlier release.
#
# The store has the packages of the way forward and of the way back. Its file "plan" names them, in
# lines "format 1", "to VERSION", "new FILE" and "old FILE", and exists while an upgrade is unfinished.
set -eu
export LC_ALL=C DEBIAN_FRONTEND=noninteractive
store=/var/cache/draft/packages
lock=/run/draft-upgrade.lock
log=/run/draft-upgrade.log
services='blueprint catalyst draco drasi fuse console'

fail() {
    echo "$*" >&2
    exit 1
}

# A step that has lost its connection may still be at work.
await_earlier_step() {
    (umask 077 && : >>"$lock") # whoever can open it can lock it
    flock -w 900 "$lock" true || fail "an earlier step still runs: see systemctl status draft-upgrade"
}

is_enabled() {
    systemctl -q is-active "draft-$1" || systemctl -q is-enabled "draft-$1" 2>/dev/null
}

# Lines "NAME VERSION ARCHITECTURE STATE".
installed() {
    # shellcheck disable=SC2016 # the fields are dpkg's
    dpkg-query -W -f '${source:Package} ${Package} ${Version} ${Architecture} ${db:Status-Status}\n' |
        awk '$1 == "draft" && $5 != "not-installed" && $5 != "config-files" { print $2, $3, $4, $5 }'
}

inventory() {
    await_earlier_step
    installed | sed 's/^/package /'
    for name in $services; do
        if is_enabled "$name"; then echo "unit $name"; fi
    done
    cd "$store" 2>/dev/null || return 0
    find . -name '*.deb' -exec sha256sum {} + | sed 's|^\([^ ]*\)  \./|file \1 |'
    [ ! -e plan ] || cat plan
}

check_package() {
    dpkg-deb --fsys-tarfile "$1" >/dev/null || fail "$2"
}

receive() {
    mkdir -p "$store"
    cd "$store"
    trap 'rm -f part' EXIT
    cat >part
    check_package part "the package is incomplete or damaged"
    # shellcheck disable=SC2016
    file=$(dpkg-deb -W --showformat '${Package}_${Version}_${Architecture}.deb' part)
    chmod 644 part
    sync part
    mv part "$file"
}

# The paths of the "new" or "old" packages in a plan.
files_of() {
    sed -n "s|^$1 |$store/|p" "$2"
}

# Changed configuration files stay, and no package is removed to make room for another.
apt_install() {
    apt-get install -qq -y --no-remove --no-install-recommends --allow-downgrades \
        -o DPkg::Lock::Timeout=120 -o Dpkg::Use-Pty=0 -o APT::Sandbox::User=root \
        -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@" </dev/null
}

# Stores a plan, after it has made sure of the way back and fetched what the new packages depend on.
# shellcheck disable=SC2046 # the names have no spaces
plan() {
    mkdir -p "$store"
    cd "$store"
    cat >plan.part
    for file in $(files_of old plan.part); do
        check_package "$file" "$file is damaged: give --previous"
    done
    # apt refuses to look at anything after an interrupted installation.
    if grep -q '^new ' plan.part && [ -z "$(dpkg --audit)" ]; then
        apt_install --download-only $(files_of new plan.part) >&2
    fi
    sync plan.part
    mv plan.part plan
    sync .
}

# Removes the plan, and the packages that are not installed. The others are the next way back.
end() {
    await_earlier_step
    cd "$store" 2>/dev/null || return 0
    rm -f plan plan.part
    keep=$(installed | awk '{ print $1 "_" $2 "_" $3 ".deb" }')
    for file in *.deb; do
        echo "$keep" | grep -qxF "$file" || rm -f "$file"
    done
    sync .
}

restart_now() {
    for name in "$@"; do
        systemctl restart "draft-$name" || fail "cause: $name does not start"
    done
}

# Restarts what the packages' scripts have not: a service that had failed, or still runs a replaced
# program.
restart_stale() {
    for name in $services; do
        is_enabled "$name" || continue
        pid=$(systemctl show --value -p MainPID "draft-$name")
        case $(readlink "/proc/$pid/exe" || true) in
        '' | *' (deleted)') restart_now "$name" ;;
        esac
    done
}

# Fuse's unit of 0.6.0 and earlier would kill HAProxy at the restart, with its calls.
keep_entry_port() {
    drop_in=/run/systemd/system/draft-fuse.service.d/upgrade.conf
    trap 'rm -f "$drop_in"; systemctl daemon-reload' EXIT
    mkdir -p "${drop_in%/*}"
    printf '%s\n' '[Service]' KillMode=process RestartKillSignal=SIGINT >"$drop_in"
}

# shellcheck disable=SC2046
install_now() {
    grep -q "^$1 " "$store/plan" || return 0
    if grep -q "^$1 draft-fuse_0\.[0-6]\." "$store/plan"; then keep_entry_port; fi
    if [ -n "$(dpkg --audit)" ]; then
        dpkg --force-confdef --force-confold --configure -a || true
    fi
    # apt cannot plan while packages that belong together are half replaced. dpkg alone can go on.
    if ! apt-get check -qq -o DPkg::Lock::Timeout=120 2>/dev/null; then
        dpkg --force-confdef --force-confold --install $(files_of "$1" "$store/plan") || true
    fi
    apt_install $(files_of "$1" "$store/plan")
    restart_stale
}

# Runs a verb as a unit, so that it comes to its end even if the connection does not.
detached() {
    await_earlier_step
    : >"$log"
    touch "$log.began"
    systemd-run --quiet --collect --unit=draft-upgrade -p Type=oneshot -p TimeoutStartSec=900 \
        -p "StandardOutput=append:$log" -p "StandardError=append:$log" \
        flock "$lock" sh "$0" "$@" 2>/dev/null && return
    cause=$(sed -n 's/^cause: //p' "$log")
    [ -n "$cause" ] || cause="$(grep -A 1 -m 2 '^E: \|^dpkg: error' "$log" | tr -s '\n ' '  ')"
    fail "${cause:-the unit draft-upgrade has failed} (see $log there)"
}

# Prints the settings of a unit that decide which files and variables its program can read.
print_unit_settings() {
    systemctl show -p User,Group,SupplementaryGroups,WorkingDirectory,Environment,EnvironmentFiles "$1" |
        sed '/^[A-Za-z]*=$/d; s/^WorkingDirectory=!/WorkingDirectory=-/
            s/^EnvironmentFiles=\(.*\) (ignore_errors=.*)$/EnvironmentFile=-\1/'
}

# The program reads its configuration as it would in its unit.
check_config() {
    for name in "$@"; do
        unit=draft-$name
        said=$(mktemp -p /run)
        set -- -p "StandardOutput=append:$said" -p "StandardError=append:$said"
        while read -r setting; do
            [ -z "$setting" ] || set -- "$@" -p "$setting"
        done <<END
$(print_unit_settings "$unit")
END
        if ! systemd-run --quiet --collect -p Type=oneshot -p TimeoutStartSec=60 "$@" \
            "/usr/bin/$unit" --config "/etc/draft/$name.yaml" --check-config 2>/dev/null; then
            complaint=$(tail -n 3 "$said")
            rm -f "$said"
            fail "$name: $complaint"
        fi
        rm -f "$said"
    done
}

# Lines "NAME STATE PID".
units() {
    for name in "$@"; do
        echo "$name $(systemctl is-active "draft-$name") $(systemctl show --value -p MainPID "draft-$name")"
    done
}

# What each service has complained of since the last step began.
last_lines() {
    since=$(stat -c %Y "$log.began")
    for name in "$@"; do
        journalctl -q -o cat -n 200 --since "@$since" "_SYSTEMD_UNIT=draft-$name.service" |
            grep -v '"level":"\(debug\|info\|warn\)"' | uniq | tail -n 3 | sed "s/^/$name: /"
    done
}

verb=$1
shift
# shellcheck disable=SC2046 # standard input has words: "new", "old", or services, as "blueprint,fuse"
case $verb in
inventory | receive | plan | end) "$verb" ;;
install | restart) detached "${verb}_now" $(tr , " ") ;;
check_config | units | last_lines) "$verb" $(tr , " ") ;;
install_now | restart_now) "$verb" "$@" ;;
*) fail "no verb '$verb'" ;;
esac
