#!/bin/sh
# What dctl setup does on one machine, as root. dctl appends the variables and the call of one function,
# and gives it all to `sh -s`. Each function can be repeated. Lists have commas.
# shellcheck disable=SC2154,SC2046,SC2086 # dctl sets the variables, and lists are split on purpose
set -eu
export LC_ALL=C DEBIAN_FRONTEND=noninteractive PATH="$PATH:/usr/sbin:/sbin"
umask 022
fuse=/etc/draft/fuse.yaml
# It exists while dctl setup --restore is unfinished, and has the archives that were sent.
restoring=/var/backups/draft/setup-restore
begins='# dctl setup rewrites the lines from here'
ends='# to here.'

fail() {
    echo "$*" >&2
    exit 1
}

words() {
    echo "$*" | tr , ' '
}

commas() {
    xargs | tr ' ' ,
}

# Runs a command, and reports its last line as progress. It outlives a lost connection.
slowly() {
    log=$(mktemp -p /run)
    "$@" >"$log" 2>&1 &
    while ! timeout 5 tail -s 0.1 --pid=$! -f /dev/null; do
        echo "    ... $(tail -n 1 "$log" | grep . || echo waiting)" >&2
    done
    complaint=
    wait $! || complaint="failed: $(tail -n 6 "$log")"
    rm -f "$log"
    [ -z "$complaint" ] || fail "$complaint"
}

version_of() {
    # shellcheck disable=SC2016 # the fields are dpkg's
    dpkg-query -W -f '${db:Status-Status} ${Version}' "$1" 2>/dev/null | sed -n 's/^installed //p'
}

missing() {
    for package in $(words "$@"); do
        [ -n "$(version_of "$package")" ] || echo "$package"
    done
}

missing_tools() {
    missing haproxy ca-certificates nftables restic
    for program in $(words "$interpreters"); do
        command -v "$program" >/dev/null || echo "$program" | sed 's/^node$/nodejs/'
    done
}

listening() {
    cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk '$4 == "0A" { sub(/.*:/, "0x", $2); print $2 }' |
        xargs -r printf '%d\n' | sort -nu
}

# Who has configured the entry port: "setup", "user", or nobody.
entry_owner() {
    if grep -qsxF "$begins" $fuse; then
        echo setup
    elif grep -qsE '^[^#]*\<(listeners?|haproxy|acme)[.:]' $fuse; then
        echo user
    fi
}

# The gRPC and HTTP ports of packages.
ports_of() {
    for package in "$@"; do
        case $package in
        draft-blueprint) echo 2221 2321 ;;
        draft-catalyst) echo 2220 2320 ;;
        draft-draco) echo 2230 2330 ;;
        draft-drasi) echo 2240 2340 ;;
        draft-fuse) echo 18000 18001 ;;
        draft-console) echo 2200 2300 ;;
        esac
    done
}

# Lines "NAME VALUE".
inspect() {
    command -v apt-get >/dev/null || fail "it has no apt-get: Draft's packages need Debian or Ubuntu"
    [ -d /run/systemd/system ] || fail "it does not run systemd"
    echo "time $(date +%s)"
    echo "architecture $(dpkg --print-architecture)"
    echo "addresses $(hostname -I | commas)"
    echo "listening $(listening | commas)"
    echo "ports $(ports_of $(words "$packages") | commas)"
    echo "missing $(missing "$packages" | commas)"
    echo "tools $(missing_tools | commas)"
    echo "entry $(entry_owner)"
    cd /etc/draft 2>/dev/null || return 0
    if [ -e restoring ]; then
        echo "restore unfinished"
    elif [ -e machine.env ] && [ -e $restoring ]; then
        echo "restore done"
    fi
    [ ! -e $fuse ] || sed -n 's/^fuse\.acme\.\(email\|directory\): "\(.*\)"$/acme-\1 \2/p' $fuse
    if grep -qs '^fuse\.acme\.ca: /etc/draft/acme-ca.pem' $fuse; then
        echo "acme-ca $(tr '\n' '|' <acme-ca.pem)"
    fi
    if [ -e machine.env ]; then
        sed -n 's/^DRAFT_RAFT_NODE_ID=/name /p; s/^DRAFT_RAFT_HOST=/address /p' machine.env
        echo "authority $(sha256sum <machine/ca.pem)"
        echo "members $(env -C operator dctl cluster status --timeout=5s 2>/dev/null |
            awk 'NR > 1 { print $1 }' | commas)"
    elif [ -e /var/lib/draft/blueprint/consensus/members ]; then
        fail "it belongs to another platform, which was set up by hand"
    fi
}

check_ports() {
    needed=
    for package in $(missing "$packages"); do
        if ! systemctl -q is-active "$package"; then
            needed="$needed $(ports_of "$package" | awk '{ print $0, $2 + 100 }')"
        fi
    done
    case $(entry_owner) in
    '') needed="$needed 80 443 18090" ;;
    setup) grep -q '^fuse\.local_port:' $fuse || needed="$needed 18090" ;; # 0.7.0 did not set it
    esac
    for port in $(listening); do
        case "$needed " in *" $port "*) fail "port $port is in use: see ss -ltnp there" ;; esac
    done
}

# A refused connection has reached the machine.
check_peers() {
    for peer in $(words "$peers"); do
        # shellcheck disable=SC2016
        said=$(timeout 10 bash -c ': <"/dev/tcp/$0/2221"' "$peer" 2>&1) || case $said in
        *refused*) ;;
        *) fail "it cannot reach port 2221 of $peer: open the firewall between the machines, or give --address" ;;
        esac
    done
}

check_version() {
    case $2 in
    "$version" | "$version"[-+~]*) ;;
    '' | '(none)') fail "its apt sources have no $1: $advice" ;;
    *) fail "it would run $1 $2, and this dctl is $version: use the same version, or see dctl machine upgrade" ;;
    esac
}

# The arguments are options of apt.
check_installable() {
    wanted=$depends
    for package in $(words "$from_apt"); do
        check_version "$package" "$(apt-cache "$@" policy "$package" | sed -n 's/^ *Candidate: //p')"
    done
    for package in $(words "$from_apt") $(missing_tools); do
        wanted="$wanted${wanted:+,}$package"
    done
    [ -z "$wanted" ] || said=$(apt-get "$@" -sq --no-remove --no-install-recommends satisfy "$wanted" 2>&1) ||
        fail "apt cannot install what the packages need; were they built for this system?" \
            "$(echo "$said" | grep -o 'Depends: .*\|^E: .*' | head -n 3)"
}

check() {
    free=$(df -Pk /var/lib /var/lib/draft 2>/dev/null | awk 'END { print int($4 / 1024) }')
    [ "$free" -ge 1024 ] || fail "it has $free MiB free for /var/lib/draft, and needs 1024"
    if sshd -T 2>/dev/null | grep -qE '^(allowtcpforwarding (no|remote)|disableforwarding yes)'; then
        fail "its sshd forbids TCP forwarding, by which dctl calls the platform"
    fi
    check_ports
    check_peers
    for package in $(words "$packages"); do
        installed=$(version_of "$package")
        check_version "$package" "${installed:-$version}"
    done
    # apt cannot plan after an interrupted installation.
    if [ -n "$(dpkg --audit)" ] || (check_installable) 2>/dev/null; then return; fi
    # apt's lists may be old or missing. The new ones go elsewhere, because a check changes nothing.
    lists=$(mktemp -d)
    trap 'rm -rf "$lists"' EXIT
    chmod 755 "$lists"
    set -- -o "Dir::State::Lists=$lists" -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache=
    slowly apt-get "$@" -q update
    check_installable "$@"
}

# Waits up to five minutes for another update, as at a first boot. DPkg::Lock::Timeout does not cover this lock.
update_lists() {
    for _ in $(seq 150); do
        said=$(apt-get -q update 2>&1) || true # one broken source need not matter
        echo "$said"
        case $said in *'Could not get lock'*) sleep 2 ;; *) return 0 ;; esac
    done
    return 1
}

install_now() {
    dpkg --force-confdef --force-confold --configure -a || true
    update_lists
    had_haproxy=$(version_of haproxy)
    apt-get install -qy --fix-broken --no-remove --no-install-recommends -o DPkg::Lock::Timeout=300 \
        -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold \
        $(words "$install")
    [ -n "$had_haproxy" ] || systemctl disable --now haproxy # Fuse runs its own
}

# Replaces a file by standard input.
put() {
    cat >"$1.part"
    sync "$1.part"
    mv "$1.part" "$1"
}

# The unit and the file come before the join, which brings a fuse.yaml that needs them.
prepare() {
    umask 077 # whoever can open the file can lock it
    exec 9>/run/draft-setup.lock
    umask 022
    slowly flock --verbose -w 900 9
    [ -z "$install" ] || slowly install_now
    [ -z "$acme_ca" ] || printf %s "$acme_ca" | tr '|' '\n' | put /etc/draft/acme-ca.pem
    mkdir -p /etc/systemd/system/draft-fuse.service.d
    put /etc/systemd/system/draft-fuse.service.d/setup.conf <<END
# Written by dctl setup, for the ports 80 and 443.
[Service]
CapabilityBoundingSet=CAP_NET_BIND_SERVICE
AmbientCapabilities=CAP_NET_BIND_SERVICE
END
    systemctl daemon-reload
}

begin_restore() {
    umask 077
    mkdir -p $restoring
    sync $restoring/..
}

end_restore() {
    rm -rf $restoring
}

# DNS has no callers' names, so anyone may find services.
enable_rules() {
    cd /etc/draft/operator
    dctl access role grant draft.unisolated read,write records '*'
    dctl access role grant draft.unisolated register,find,call services '*'
    dctl access role grant draft.unisolated produce,consume,manage streams '*'
    dctl access role grant draft.unisolated read,write routes '*'
    dctl access role grant draft.discovery find services '*'
    dctl access bind draft.discovery anyone
    dctl access enable
}

# The mark tells a second run that the first has created the platform, and was interrupted.
init() {
    [ -e /etc/draft/machine.env ] || [ -z "$isolate" ] || put /etc/draft/rules.pending </dev/null
    [ -e /etc/draft/machine.env ] || end_restore # of a restore that was refused
    slowly dctl machine init "$machine"
    [ ! -e /etc/draft/rules.pending ] || slowly enable_rules
    rm -f /etc/draft/rules.pending
}

entry_keys() {
    printf 'fuse.%s\n' 'haproxy.enabled: true' 'listener.address: 0.0.0.0' 'listener.port: 80' \
        'listener.redirect_to_https: true' 'local_port: 18090'
    if [ -z "$acme_email" ]; then
        printf 'fuse.%s\n' 'listeners.web: https://0.0.0.0:443?secret=machine' \
            'secrets.machine: /etc/draft/machine/machine.pem,/etc/draft/machine/machine.key'
        return
    fi
    printf 'fuse.%s\n' 'listeners.web: https://0.0.0.0:443' "acme.email: \"$acme_email\""
    [ -z "$acme_directory" ] || echo "fuse.acme.directory: \"$acme_directory\""
    [ -z "$acme_ca" ] || echo 'fuse.acme.ca: /etc/draft/acme-ca.pem'
}

# Fuse is stopped while its file changes, so a Fuse that runs has the present one.
open_entry() {
    [ "$(entry_owner)" != user ] || return 0
    block=$(echo "$begins" && entry_keys && echo "$ends")
    if [ "$(sed -n "/^$begins/,/^$ends/p" $fuse)" != "$block" ]; then
        cp -p $fuse $fuse.part
        printf '%s\n' "$(sed "/^$begins/,/^$ends/d" $fuse)" "$block" >$fuse.part
        draft-fuse --config $fuse.part --check-config
        sync $fuse.part
        slowly systemctl stop draft-fuse
        mv $fuse.part $fuse
    fi
    slowly systemctl start draft-fuse
    for _ in $(seq 120); do
        if listening | grep -qx 80; then return; fi
        sleep 0.5
    done
    fail "port 80 has not opened: see journalctl -u draft-fuse there"
}

# The route is only on port 80. On port 443 it would hide the routes that name no host.
order_certificate() {
    cd /etc/draft/operator
    dctl routes add "https-$(echo "$domain" | cut -c 1-57)" --host "$domain" --listener default --priority -1000 \
        --redirect-scheme https --redirect-status 308 --certificate auto >/dev/null
    # An earlier failure is shown until the new order has ended.
    earlier=$(certificate | grep 'failed ' || true)
    [ -z "$earlier" ] || dctl routes renew "$domain" >/dev/null
    for _ in $(seq 120); do
        row=$(certificate)
        case $row in
        *' valid '*) if listening | grep -qx 443; then return; fi ;;
        *'failed '*) [ -n "$earlier" ] || break ;;
        esac
        sleep 1
    done
    fail "$row"
}

certificate() {
    dctl routes certificates | awk -v host="$domain" '$1 == host' | tr -s ' '
}

certify() {
    slowly order_certificate
}

# The timer would admit a new member only after some seconds.
admit_members() {
    [ ! -e /run/systemd/system/draft-firewall.service ] || dctl machine firewall >/dev/null || true
}

name_outdated_programs() {
    [ -d /var/lib/draft/apps ] || return 0
    dctl machine firewall >/dev/null 2>&1 || true
    dctl machine apps 2>&1 >/dev/null | sed -n 's/^dctl: warning: \(.*FORWARDED_ALLOW_IPS\)/\1/p'
}

authority() {
    cat /etc/draft/machine/ca.pem
}
