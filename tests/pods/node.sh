#!/bin/bash
# Process 1 of the node of cluster.sh, in its folder. It starts all of Kubernetes but the controllers.
set -eu
address=192.0.2.1 pods=192.0.2.0/24 services=198.51.100.0/24

# The idle pair of links keeps the bridge up while there is no pod.
make_network() {
    hostname node
    ip -batch - <<END
link set lo up
link add cni0 up address 02:00:00:00:00:01 type bridge
address add $address/24 dev cni0
link add name idle0 up master cni0 type veth peer name idle1
link set idle1 up
route add $services dev cni0
END
}

# A kubelet writes kernel settings at its start, so only those of its own network are writable.
mount_kernel() {
    local pid type target options
    read -r pid _ </proc/self/stat # as cluster.sh sees it
    echo "$pid" >pid
    mount -t proc proc /proc
    mount --bind /proc/sys/net /proc/sys/net
    mount --rbind /proc/sys /proc/sys
    mount -o remount,bind,ro /proc/sys
    mount -t sysfs sysfs /sys
    mount -t tmpfs cgroups /sys/fs/cgroup
    while read -r type target options _; do
        mkdir -p "$target"
        mount -t "$type" -o "$options" cgroup "$target"
        echo 1 >"$target/node/cgroup.procs"
    done <hierarchies
}

# Hides the machine's configuration and state. /run is private already.
mount_folders() {
    mkdir -p etc/cni/net.d lib
    cp -a --no-preserve=ownership /etc/{alternatives,ld.so.cache,protocols} etc
    echo root:x:0:0::/:/bin/sh >etc/passwd
    echo root:x:0: >etc/group
    openssl rand -hex 16 >etc/machine-id
    echo "127.0.0.1 localhost" >etc/hosts
    printf 'nameserver %s\nsearch cluster.local\noptions ndots:5\n' $address >etc/resolv.conf
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api -addext subjectAltName=IP:$address -keyout key -out crt
    mount --bind etc /etc
    mount --bind lib /var/lib
    mount --bind log /var/log
    mount -t tmpfs opt /opt
    mount --make-rshared /
}

write_configuration() {
    local token
    token=$(openssl rand -hex 16)
    echo "$token,admin,admin,system:masters" >tokens
    install -m 600 /dev/stdin kubeconfig <<END
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
users: [{name: test, user: {token: "$token"}}]
clusters: [{name: test, cluster: {server: "https://$address:6443", certificate-authority: $PWD/crt}}]
END
    cat >/etc/cni/net.d/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isGateway": true,
 "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "$pods", "routes": [{"dst": "$services"}]}}]}
END
    cat >containerd.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
disable_apparmor = true
disable_hugetlb_controller = true
restrict_oom_score_adj = true
stats_collect_period = 300
cni.bin_dir = "/usr/lib/cni"
END
    cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletInUserNamespace: true}
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$address]
clusterDomain: cluster.local
resolvConf: ""
failSwapOn: false
evictionHard: {nodefs.available: 100Mi}
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
volumePluginDir: /var/lib/plugins
END
    # The times are those of kubeadm's clusters.
    cat >Corefile <<END
cluster.local {
    kubernetes {
        kubeconfig $PWD/kubeconfig test
        ttl 30
    }
    cache 30
}
. {
    template ANY ANY {
        rcode NXDOMAIN
    }
}
END
}

# Packs the program that holds a pod's namespaces as an image, in the format of docker save.
pack_pause() {
    tar -cf layer.tar pause
    cat >config.json <<END
{"architecture": "$(dpkg --print-architecture)", "os": "linux", "config": {"User": "65535", "Entrypoint": ["/pause"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <layer.tar | cut -c-64)"]}}
END
    echo '[{"Config": "config.json", "RepoTags": ["localhost/pause:1"], "Layers": ["layer.tar"]}]' >manifest.json
    tar -cf pause.tar manifest.json config.json layer.tar
}

start() { GOGC=400 "$@" >"log/$1" 2>&1 & }

make_network
mount_kernel
mount_folders
write_configuration
pack_pause
start containerd --config containerd.toml
start etcd --data-dir /var/lib/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $address \
    --service-cluster-ip-range $services --tls-cert-file crt --tls-private-key-file key --token-auth-file tokens \
    --authorization-mode RBAC --service-account-issuer api --service-account-key-file key \
    --service-account-signing-key-file key --kubelet-preferred-address-types InternalIP \
    --enable-priority-and-fairness=false
# cluster.sh limits these waits.
until ctr --namespace k8s.io images import pause.tar; do sleep 0.5; done
until curl --fail --silent --cacert crt https://$address:6443/readyz; do sleep 0.5; done
start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
start kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip $address --housekeeping-interval 120s
start kube-proxy --kubeconfig kubeconfig --cluster-cidr $pods --oom-score-adj 0 --conntrack-max-per-core 0 \
    --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
start coredns -conf Corefile
touch started
wait
