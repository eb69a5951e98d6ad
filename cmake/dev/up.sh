# shellcheck shell=bash disable=SC2154,SC2034,SC2016
# ./dev up and down: Blueprint, Catalyst, Fuse with its HAProxy, Draco and Drasi, once or three times,
# the console and the examples under `dctl run`.
#
# Everything is under build/up: one folder per size of cluster with its draft.yaml, data, log and
# (while it runs) the pid of dctl in `pid`. A second run goes on with the stored data.

up_grpc() { echo $(($1 == 1 ? 2221 : 2230 + $2)); } # NODES NTH
up_http() { echo $(($1 == 1 ? 2321 : 2330 + $2)); }
up_port() { echo $(($1 + 1000 * ($2 - 1))); } # DEFAULT NTH, for the other services
up_name() { [ "$2" = 1 ] && echo "$1" || echo "$1-$3"; } # SERVICE NODES NTH
up_entry=8080 # where requests from outside come in: HAProxy; the next ports for further nodes

# HAProxy's sockets want a short path.
up_haproxy_directory() { # DIRECTORY NTH
    local suffix=-$2
    local directory=$1/haproxy${suffix#-1}
    [ ${#directory} -le 80 ] ||
        directory=/tmp/draft-up-$(id -u)-$(cksum <<<"$1" | cut -d ' ' -f 1)${suffix#-1}
    echo "$directory"
}

# Whoever can write to that folder decides what HAProxy runs, and anybody can make one in /tmp.
up_claim_haproxy_directory() { # DIRECTORY NTH
    local home
    home=$(up_haproxy_directory "$1" "$2")
    [[ $home != "$1"/* ]] || return 0
    mkdir -m 700 "$home" 2>/dev/null || [ "$(LC_ALL=C stat -c '%u %a %F' "$home")" = "$(id -u) 700 directory" ] ||
        die "$home is not a folder of this user alone: remove it, or move Draft to a shorter path"
}

# Prints the number in a pid file if that process has TEXT in its arguments. Numbers are used again.
up_process() { # FILE TEXT
    local pid
    [ -f "$1" ] && read -r pid <"$1" && grep -qsaF -- "$2" "/proc/$pid/cmdline" && echo "$pid"
}

up_haproxy() { # DIRECTORY NTH
    local home
    home=$(up_haproxy_directory "$1" "$2")
    up_process "$home/haproxy.pid" "$home"
}

# Fuse ends it; one that was killed could not.
down_haproxy() { # DIRECTORY
    local pid n
    for n in 1 2 3; do
        ! pid=$(up_haproxy "$1" $n) || kill -TERM "$pid" || true
    done
}

# One word of a command in the draft.yaml.
up_word() { echo "      - '${1//\'/\'\'}'"; }

# One service of the draft.yaml: NAME 'AFTER' GRPC-PORT HTTP-PORT FLAG…
up_service() {
    local name=$1 after=$2 grpc=$3 http=$4 flag
    shift 4
    cat <<YAML
  - name: $name
    after: [$after]
    health: http://127.0.0.1:$http/readyz
    command:
      - ${name%%-[0-9]}
      - --service.network.bind_port=$grpc
      - --service.network.http_port=$http
YAML
    for flag in "--service.data_directory=$up_dir/$name" "$@"; do
        up_word "$flag"
    done
}

# TEXT for each node, joined by commas. @N@ is the node's number and @PORT@ its port.
up_each() { # NODES DEFAULT-PORT TEXT
    local n item list=''
    for ((n = 1; n <= $1; n++)); do
        item=${3//@N@/$n}
        list+=${list:+,}${item//@PORT@/$(up_port "$2" $n)}
    done
    echo "$list"
}

# All nodes of Catalyst, Draco or Drasi: NAME NODES 'AFTER' DEFAULT-PORT FLAG…
up_cluster() {
    local name=$1 nodes=$2 after=$3 port=$4 n own
    shift 4
    for ((n = 1; n <= nodes; n++)); do
        own=()
        [ "$name" != catalyst ] || own=("--catalyst.devices.port=$(up_port 2520 $n)")
        [ "$nodes" = 1 ] || own+=("--raft.node-id=n$n" "--raft.secret_file=$up_dir/cluster-secret"
            "--raft.members=$(up_each "$nodes" "$port" n@N@@127.0.0.1:@PORT@)")
        up_service "$(up_name "$name" "$nodes" $n)" "$after" "$(up_port "$port" $n)" \
            "$(up_port $((port + 100)) $n)" "${own[@]}" "$@"
    done
}

# The nodes of a Draco need the same keys, and make none.
up_make_keys() {
    [ ! -f "$up_dir/keys/1.secret" ] || return 0
    (
        umask 077
        mkdir -p "$up_dir/keys"
        openssl genrsa -out "$up_dir/keys/1.pem" 2048 2>/dev/null
        openssl rand -hex 32 >"$up_dir/keys/1.secret"
    )
}

up_write_project() {
    local nodes=$1 n members='' entrypoints='' endpoints='' names=''
    for ((n = 1; n <= nodes; n++)); do
        members+=${members:+,}n$n@127.0.0.1:$(up_grpc "$nodes" $n)
        entrypoints+=${entrypoints:+,}http://127.0.0.1:$(up_grpc "$nodes" $n)
        endpoints+=${endpoints:+, }127.0.0.1:$(up_grpc "$nodes" $n)
        names+=${names:+, }blueprint-$n
        up_claim_haproxy_directory "$up_dir" $n
    done
    up_endpoint=${endpoints// /}
    local broker catalysts=catalyst dracos=draco replicated=() keys=()
    broker=--brokers.catalyst.url=$(up_each "$nodes" 2220 http://127.0.0.1:@PORT@)
    if [ "$nodes" != 1 ]; then
        catalysts=$(up_each "$nodes" 0 catalyst-@N@) dracos=$(up_each "$nodes" 0 draco-@N@)
        replicated=(--catalyst.replicated) keys=("--draco.keys=$up_dir/keys")
        up_make_keys
    fi
    if [ ! -f "$up_dir/cluster-secret" ]; then
        (umask 077 && head -c 32 /dev/urandom | od -An -v -tx1 | tr -d ' \n' >"$up_dir/cluster-secret")
    fi
    {
        echo "name: up"
        echo "endpoint: [$endpoints]"
        echo "events_endpoint: [$(up_each "$nodes" 2220 127.0.0.1:@PORT@)]"
        echo "services:"
        for ((n = 1; n <= nodes; n++)); do
            up_service "blueprint-$n" "" "$(up_grpc "$nodes" $n)" "$(up_http "$nodes" $n)" \
                --raft.node-id=n$n "--raft.members=$members" \
                "--raft.secret_file=$up_dir/cluster-secret" \
                "$broker"
        done
        up_cluster catalyst "$nodes" "$names" 2220 "--service.entrypoint=$entrypoints" "${replicated[@]}"
        for ((n = 1; n <= nodes; n++)); do
            up_service "$(up_name fuse "$nodes" $n)" "$names" "$(up_port 18000 $n)" "$(up_port 18001 $n)" \
                "--service.entrypoint=$entrypoints" --fuse.listener.port=$((up_entry + n - 1)) \
                --fuse.haproxy.enabled --fuse.haproxy.stop \
                "--fuse.haproxy.directory=$(up_haproxy_directory "$up_dir" $n)"
        done
        up_cluster draco "$nodes" "$catalysts" 2230 "--service.entrypoint=$entrypoints" "$broker" "${keys[@]}"
        up_cluster drasi "$nodes" "$catalysts" 2240 "--service.entrypoint=$entrypoints" "$broker"
        up_service console "$names" 2200 2300 "--service.entrypoint=$entrypoints"
        up_service echo "$catalysts" 8090 8091 "--service.entrypoint=$entrypoints" \
            --brokers.catalyst.url=catalyst
        up_service crud "$names" 8092 8093 "--service.entrypoint=$entrypoints"
        up_service audit "$catalysts" 8094 8095 "--service.entrypoint=$entrypoints" \
            --brokers.catalyst.url=catalyst
        cat <<YAML
  - name: upper
    after: [$dracos]
    environment: {DRAFT_EXTENSIONS_ENDPOINT: "$(up_each "$nodes" 2230 127.0.0.1:@PORT@)"}
    command:
      - sh
      - -c
      - dctl extensions publish -f "\$0.yaml" && exec dctl agents run upper -- "\$0.sh"
YAML
        up_word "$root/examples/up/upper"
    } >"$up_dir/draft.yaml"
}

up_running() { up_process "$1/pid" "build/up/${1##*/}/draft.yaml" >/dev/null; }

# No port of the draft.yaml has a listener on 127.0.0.1 or on all addresses.
up_check_ports() {
    local port service taken=()
    while read -r port service; do
        ! up_haproxy "$up_dir" $((port - up_entry + 1)) >/dev/null || continue # Fuse takes it over
        ! grep -qsE "^ *[0-9]+: (0+|0100007F|7F000001):$(printf %04X "$port") [0:]+ 0A " /proc/net/tcp{,6} ||
            taken+=("$port (needed by $service)")
    done < <(awk '$2 == "name:" { name = $3 }
        sub(/^ *- .?--[a-z._]*port=/, "") { print $0 + 0, name }' "$up_dir/draft.yaml")
    [ ${#taken[@]} = 0 ] || die "another program listens on port ${taken[*]}; sudo ss -ltnp names it"
}

# Prints "SERVICE: CAUSE" for each service of the log that has started and is not healthy.
# The cause is its failed check, or its fatal error, or its last line. With ENDS, only for
# services that have ended that often, or that cannot start their HAProxy.
up_causes() { # [ENDS]
    awk -v least="${1:-0}" '$2 != "|" { next }
        { name = $1; text = $0; sub(/^[^|]*\| /, "", text) }
        text ~ /"level":"fatal"/ && sub(/.*"error":"/, "", text) {
            sub(/"(,"[a-z_]*":.*|})$/, "", text); last[name] = text; fatal[name] = 1; next }
        text !~ /^-- / { if (!fatal[name]) last[name] = text; next }
        text ~ /^-- started as/ { last[name] = ""; fatal[name] = 0
            if (!(name in cause)) cause[name] = "it has not answered yet" }
        text ~ /^-- healthy/ { delete cause[name]; ends[name] = 0 }
        sub(/^-- not healthy yet: /, "", text) { cause[name] = text; if (text ~ /does not run: /) ends[name] = least }
        sub(/^-- cannot be started: /, "", text) { cause[name] = text; ends[name]++ }
        sub(/^-- ended /, "", text) {
            cause[name] = "it ended " text (last[name] == "" ? "" : ": " last[name]); ends[name]++ }
        END { for (name in cause) if (ends[name] >= least) print "  " name ": " cause[name] }' "$up_dir/log" | sort
}

# Waits until dctl run says that all are healthy. A service that keeps ending is not waited for.
up_wait() {
    local i causes
    for ((i = 1; i <= 600; i++)); do
        [ ! -f "$up_dir/ready" ] || return 0
        kill -0 "$(cat "$up_dir/pid")" 2>/dev/null || break
        ((i % 10 != 0)) || [ -z "$(up_causes 3)" ] || break
        sleep 0.1
    done
    causes=$(up_causes)
    down_one "$up_dir"
    if [ -n "$causes" ]; then
        say "not healthy:"
        printf '%s\n' "$causes" >&2
    else
        tail -n 15 "$up_dir/log" >&2
    fi
    check_folders "$up_dir" # a full disk also cuts the log short
    [[ ! $causes =~ format|damaged|corrupt ]] ||
        say "to start without the stored data, remove $up_dir"
    die "the start failed (whole log: $up_dir/log)"
}

# The examples register in the background once they are ready.
up_wait_registered() {
    local i name
    for name in catalyst fuse draco drasi console echo crud audit; do
        for ((i = 0; i < 100; i++)); do
            ! "$root/build/release/bin/dctl" --endpoint "$up_endpoint" services get $name \
                >/dev/null 2>&1 || continue 2
            sleep 0.1
        done
        down_one "$up_dir"
        die "$name does not appear in the registry (log: $up_dir/log)"
    done
}

# A step of the conversation: what is typed, and what came back.
up_try() {
    local answer word
    printf '   $'
    for word in "$@"; do
        case $word in
        *[[:space:]\{\"*]*) printf " '%s'" "$word" ;;
        *) printf ' %s' "$word" ;;
        esac
    done
    echo
    answer=$("$@" 2>&1) || { printf '%s\n' "$answer" >&2; return 1; }
    printf '%s\n' "$answer" | sed 's/^/     /'
    up_answer=$answer
}

# What echo was told last arrives at audit.
up_wait_audit() { # BEFORE
    local i
    for ((i = 0; i < 100; i++)); do
        [ "$(up_audited)" -le "$1" ] || return 0
        sleep 0.1
    done
    say "audit does not hear what echo is told (log: $up_dir/log)"
    return 1
}

up_audited() {
    curl -sS --fail http://127.0.0.1:8095/metrics | awk '$1 == "audit_events_total" { n = $2 } END { print n + 0 }'
}

up_smoke() {
    local dctl=(dctl --endpoint "$up_endpoint") call=examples.echo.v1.EchoService/Speak audited
    # shellcheck disable=SC2317 # the steps below call it
    curl() { command curl --max-time 30 --noproxy 127.0.0.1 "$@"; }
    audited=$(up_audited) || return 1
    PATH=$root/build/release/bin:$PATH
    say "a short conversation"
    up_try "${dctl[@]}" kv set greeting "hello from $(hostname)" &&
        up_try "${dctl[@]}" kv get greeting && [ "$up_answer" = "hello from $(hostname)" ] &&
        up_try "${dctl[@]}" services list && [[ $up_answer == *echo* && $up_answer == *crud* ]] &&
        up_try curl -sS --fail -H 'content-type: application/json' -d '{"input":"by JSON"}' \
            "http://127.0.0.1:8091/$call" && [[ $up_answer == *"by JSON"* ]] &&
        up_try "${dctl[@]}" call "$call" -d '{"input":"by name"}' --service echo &&
        [[ $up_answer == *"by name"* ]] &&
        up_wait_audit $((audited + 1)) &&
        up_try dctl --endpoint 127.0.0.1:2220 events consume --from earliest --until-end --type 'echo.*' &&
        [[ $up_answer == *"by JSON"*"by name"* ]] &&
        up_try dctl --endpoint 127.0.0.1:2220 groups list && [[ $up_answer == *default/audit* ]] &&
        up_smoke_entry "$call" && up_smoke_execution && up_smoke_query
}

# Waits until the output of a command has TEXT.
up_wait_text() { # TEXT COMMAND…
    local i
    for ((i = 0; i < 200; i++)); do
        [[ $("${@:2}" 2>/dev/null) != *"$1"* ]] || return 0
        sleep 0.1
    done
    say "'${*:2}' does not show '$1' (log: $up_dir/log)"
    return 1
}

# A file goes to the agent of examples/up, and another one comes back.
up_smoke_execution() {
    local hub=(dctl --endpoint 127.0.0.1:2230) files=${up_dir#"$root"/}
    echo "by an agent" >"$files/text"
    rm -f "$files/upper"
    up_wait_text upper "${hub[@]}" extensions get upper &&
        up_try "${hub[@]}" executions run upper "text=$files/text" "upper=$files/upper" &&
        up_try cat "$files/upper" && [ "$up_answer" = "BY AN AGENT" ]
}

# Results follow the processes and records of Blueprint.
up_smoke_query() {
    local queries=(dctl --endpoint 127.0.0.1:2240 queries) now
    now=$(date +%T)
    up_try "${queries[@]}" apply -f examples/up/platform.yaml &&
        up_wait_text echo "${queries[@]}" rows processes && up_try "${queries[@]}" rows processes &&
        up_try dctl --endpoint "$up_endpoint" kv set started "$now" &&
        up_wait_text "$now" "${queries[@]}" rows records && up_try "${queries[@]}" rows records
}

# Through the entry port, where routes decide: HTTP and gRPC.
up_smoke_entry() { # METHOD
    local routes=(dctl --endpoint 127.0.0.1:18000)
    up_wait_entry "$1" &&
        up_try "${routes[@]}" routes list && [[ $up_answer == *default-echo*echo-grpc* ]] &&
        up_try curl -sS --fail -H 'content-type: application/json' -d '{"input":"by the entry"}' \
            "http://127.0.0.1:$up_entry/$1" && [[ $up_answer == *"by the entry"* ]] &&
        up_try dctl --endpoint "$up_endpoint" call "$1" -d '{"input":"by gRPC"}' --service echo \
            --through "127.0.0.1:$up_entry" && [[ $up_answer == *"by gRPC"* ]] &&
        up_try "${routes[@]}" routes explain POST "http://127.0.0.1:$up_entry/$1" \
            -H 'content-type: application/grpc' && [[ $up_answer == *"winner  echo-grpc"* ]] &&
        up_try "${routes[@]}" proxies list && [[ $up_answer == *haproxy* ]]
}

# HAProxy has the routes of echo.
up_wait_entry() { # METHOD
    local i
    for ((i = 0; i < 200; i++)); do
        ! curl -sS --fail -o "$up_dir/answer" -H 'content-type: application/json' -d '{"input":""}' \
            "http://127.0.0.1:$up_entry/$1" 2>/dev/null || return 0
        sleep 0.1
    done
    say "the entry port $up_entry does not lead to echo (log: $up_dir/log)"
    return 1
}

up_list() { # SERVICE NODES GRPC-PORT HTTP-PORT WORD
    local n
    for ((n = 1; n <= $2; n++)); do
        printf '   %-11s  gRPC 127.0.0.1:%d  %s http://127.0.0.1:%d\n' "$(up_name "$1" "$2" $n)" \
            "$(up_port "$3" $n)" "$5" "$(up_port "$4" $n)"
    done
}

up_summary() {
    local nodes=$1 n
    say "running"
    printf '   console      http://127.0.0.1:2300\n'
    for ((n = 1; n <= nodes; n++)); do
        printf '   blueprint-%d  gRPC 127.0.0.1:%d  HTTP http://127.0.0.1:%d  data %s\n' $n \
            "$(up_grpc "$nodes" $n)" "$(up_http "$nodes" $n)" "build/up/$nodes/blueprint-$n"
    done
    up_list catalyst "$nodes" 2220 2320 HTTP
    up_list fuse "$nodes" 18000 18001 HTTP
    up_list draco "$nodes" 2230 2330 page
    up_list drasi "$nodes" 2240 2340 page
    for ((n = 0; n < nodes; n++)); do
        printf '   entry port   http://127.0.0.1:%d  (HAProxy: gRPC and HTTP, by routes)\n' $((up_entry + n))
    done
    printf '   echo         gRPC 127.0.0.1:8090  HTTP http://127.0.0.1:8091\n'
    printf '   crud         gRPC 127.0.0.1:8092  HTTP http://127.0.0.1:8093\n'
    printf '   audit        gRPC 127.0.0.1:8094  HTTP http://127.0.0.1:8095\n'
    printf '   output of all: build/up/%d/log\n' "$nodes"
    say "worth trying (in another terminal)"
    cat <<TEXT
   export PATH=\$PATH:$(printf %q "$root")/build/release/bin DRAFT_ENDPOINT=$up_endpoint
   dctl cluster status; dctl machine list
   dctl kv watch                        # and elsewhere: dctl kv set color blue
   dctl call examples.crud.v1.CrudService/Create -d '{"name":{"firstName":"Ada"}}' --service crud
   curl -d '{"input":"hi"}' -H content-type:application/json http://127.0.0.1:8091/examples.echo.v1.EchoService/Speak
   dctl events tail                     # and elsewhere: dctl call echo/Speak -d '{"input":"hi"}' --service echo
   dctl events tail blueprint           # every change of records and processes
   dctl events produce --type order.placed '{"amount":5}'
   dctl streams list; dctl groups list
   dctl executions run upper text=README.md upper=build/README.upper
   dctl queries watch records           # and elsewhere: dctl kv set color blue
   dctl routes list; dctl proxies list
   dctl routes explain POST http://any/examples.echo.v1.EchoService/Speak -H content-type:application/grpc
   curl -d '{"input":"hi"}' -H content-type:application/json http://127.0.0.1:$up_entry/examples.echo.v1.EchoService/Speak
   curl http://127.0.0.1:$(up_http "$nodes" 1)/metrics
TEXT
}

down_one() { # DIRECTORY
    local i
    if up_running "$1"; then
        kill -TERM "$(cat "$1/pid")"
        for ((i = 0; i < 600; i++)); do
            up_running "$1" || break
            sleep 0.1
        done
        up_running "$1" && die "process $(cat "$1/pid") does not end"
    fi
    down_haproxy "$1"
    rm -f "$1/pid" "$1/ready"
}

cmd_down() {
    local dir found=0
    for dir in "$root"/build/up/*/; do
        dir=${dir%/}
        if up_running "$dir"; then
            say "stopping what runs in build/up/${dir##*/}"
            found=1
        fi
        [ ! -d "$dir" ] || down_one "$dir"
    done
    [ "$found" = 1 ] || say "nothing was running"
}

cmd_up() {
    local nodes=1 detach=0 other
    while [ $# -gt 0 ]; do
        case $1 in
        --nodes) nodes=${2:-}
                 [ $# -lt 2 ] || shift ;;
        --nodes=*) nodes=${1#*=} ;;
        --detach | -d) detach=1 ;;
        *) usage_error "up: unknown option '$1'" ;;
        esac
        shift
    done
    [[ $nodes =~ ^(1|3)$ ]] || usage_error "up: --nodes 1 or --nodes 3"
    up_dir=$root/build/up/$nodes
    check_folders "$up_dir"
    mkdir -p build
    exec 9>build/up.lock # held until the services are healthy
    flock -n 9 || die "another ./dev up is starting in this folder"
    for other in "$root"/build/up/*/; do
        ! up_running "${other%/}" || die "it is running already: ./dev down stops it"
    done
    deps_install build up 9>&-
    say "building"
    build release installed echo crud audit 9>&-
    check_folders "$up_dir"
    mkdir -p "$up_dir"
    rm -f "$up_dir/ready"
    up_write_project "$nodes"
    up_check_ports
    say "starting Blueprint, Catalyst, Fuse, Draco and Drasi$([ "$nodes" = 1 ] || echo " three times"), the console and the examples"
    setsid "$root/build/release/bin/dctl" run -f "$up_dir/draft.yaml" --ready-file "$up_dir/ready" \
        >"$up_dir/log" 2>&1 </dev/null 9>&- &
    echo $! >"$up_dir/pid"
    trap 'say "stopping"; down_one "$up_dir"; exit 130' INT TERM
    up_wait
    exec 9>&-
    up_wait_registered
    up_smoke || { down_one "$up_dir"; die "the conversation failed (log: build/up/$nodes/log)"; }
    up_summary "$nodes"
    report_left_out release
    if [ "$detach" = 1 ]; then
        say "./dev down stops it"
        return
    fi
    say "Ctrl-C stops it; from here on the output of all services"
    tail -n 0 -f "$up_dir/log" &
    up_tail=$!
    trap 'kill $up_tail 2>/dev/null; say "stopping"; down_one "$up_dir"; say "stopped"; exit 0' INT TERM
    while up_running "$up_dir"; do
        sleep 1 &
        wait $! || true
    done
    kill $up_tail 2>/dev/null || true
    die "dctl run ended by itself (log: build/up/$nodes/log)"
}
