#!/bin/bash
# Runs a command beside a Kubernetes node of its own, with a real kubelet. It needs root and cgroup v1.
#
#   cluster.sh COMMAND…      DRAFT_TOOLS is the folder with Kubernetes' programs and CoreDNS
#
# The command runs as root in the node's network, which has no route out. Its /run is private, and
# /run/pods/node has the kubeconfig and the logs. The node itself runs as an unprivileged user of the
# machine. When the command ends, all processes end, and the cgroups are removed.
set -eu
self=$(realpath "$0") node=/run/pods/node first_id=1900000000

# Prints each hierarchy as: its type, where it is mounted, its options, and the caller's cgroup in it.
list_hierarchies() {
    local target type options
    findmnt -rn -t cgroup,cgroup2 -o TARGET,FSTYPE,FS-OPTIONS | while read -r target type options; do
        options=$([ "$type" = cgroup2 ] || sed -E 's/^rw,(xattr,)?//' <<<"$options")
        echo "$type $target ${options:-rw} $target$(grep "^[0-9]*:$options:" /proc/self/cgroup | cut -d: -f3)"
    done
}

# The node's cgroups are below the caller's, so that its limits hold.
make_cgroups() {
    local parent group
    while read -r _ _ _ parent; do
        group=$parent/$DRAFT_CGROUP
        mkdir "$group"
        if [ -e "$group/cpuset.cpus" ]; then
            cat "$parent/cpuset.cpus" >"$group/cpuset.cpus"
            cat "$parent/cpuset.mems" >"$group/cpuset.mems"
            echo 1 >"$group/cgroup.clone_children"
        fi
        [ ! -e "$group/cpu.shares" ] || echo 8192 >"$group/cpu.shares" # by default it weighs as one process
        mkdir "$group/node"
        chown -R $first_id:$first_id "$group"
    done < <(list_hierarchies)
}

remove_cgroups() {
    local parent
    while read -r _ _ _ parent; do
        for _ in {1..100}; do # the last processes may still be ending
            [ -d "$parent/$DRAFT_CGROUP" ] || continue 2
            find "$parent/$DRAFT_CGROUP" -depth -type d -delete 2>/dev/null || sleep 0.2
        done
        echo "cannot remove the cgroup $parent/$DRAFT_CGROUP" >&2
    done < <(list_hierarchies)
}

# Repeats a command until it succeeds. Gives up after four minutes, or when the last job has ended.
await() {
    local end=$((SECONDS + 240))
    until "$@" 2>/dev/null || [ $SECONDS -ge $end ] || [ ! -e /proc/$! ]; do sleep 0.2; done
    "$@" && return
    echo "the node does not start: $*" >&2
    tail -n 5 $node/log/* >&2
    exit 1
}

start_node() {
    local holder parent
    mkdir -p $node/{log,tools}
    cp "${self%/*}/node.sh" $node
    list_hierarchies >$node/hierarchies
    echo 'int main(void) { signal(SIGTERM, _exit); for (;;) pause(); }' |
        cc -static -include signal.h -include unistd.h -x c -o $node/pause -
    chown -R $first_id:$first_id $node
    mount --bind -o ro "$DRAFT_TOOLS" $node/tools # its user may be unable to reach the sources
    unshare --user sleep infinity &
    holder=$!
    await grep -qx sleep /proc/$holder/comm
    echo "0 $first_id 65536" | tee /proc/$holder/uid_map >/proc/$holder/gid_map
    (
        while read -r _ _ _ parent; do echo 0 >"$parent/$DRAFT_CGROUP/cgroup.procs"; done <$node/hierarchies
        cd $node
        exec env -i HOME=$node PATH=$node/tools:/usr/sbin:/usr/bin nsenter --user --target $holder \
            unshare --net --mount --pid --cgroup --uts --ipc --fork bash node.sh
    ) </dev/null >$node/log/node.sh 2>&1 &
    await test -e $node/started
}

if [ -z "${DRAFT_CGROUP:-}" ]; then
    export DRAFT_CGROUP=draft-pods-$$
    trap remove_cgroups EXIT
    trap 'kill -KILL $!; exit 130' HUP INT TERM
    make_cgroups
    unshare --net --mount --pid --mount-proc --kill-child "$self" "$@" &
    wait $!
else
    mount -t tmpfs -o mode=755,uid=$first_id,gid=$first_id pods /run
    start_node
    [ -e /etc/resolv.conf ] || install -D /dev/null "$(realpath -m /etc/resolv.conf)" # a link into /run
    mount --bind $node/etc/resolv.conf /etc/resolv.conf
    KUBECONFIG=$node/kubeconfig nsenter --net --target "$(cat $node/pid)" "$@"
fi
