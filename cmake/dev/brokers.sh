# shellcheck shell=bash disable=SC2154
# NATS, Kafka and Debezium for the tests, in build/deps/brokers. Without the tools for one of them
# it is left out, and its tests are skipped.

nats_version=v2.15.4
nats_sum=h1:raDsEeQGONl5JugX7oBRZO2YyJdixI9cmbS6WmhU9Uo= # of the module, whose go.sum pins the others
kafka_version=4.4.0
kafka_sum=ccc5be845893d813962255773ea2e9a3d3f485f93584635b1cd51871fb856080 # of the list of the jars' sums
debezium_version=3.8.0.Final
debezium_sum=b53bb53f33eaff5f84d0894a361cd25b650ea6fcec3e3a62bca1d44fd4fedadd # likewise
cloudevents_version=4.0.1 # Java's SDK
cloudevents_sum=d053d1c6dadfcaa626868287b2b72e30e2122737002424070e73ce5f4ac72ed9 # likewise
spring_version=4.2.1 # Spring for Apache Kafka
spring_sum=589f930aea368493a410a8560fb8263ccadc5f1a21821d7a34075f879708d909 # likewise

has_recent_go() {
    [[ $(go env GOVERSION 2>/dev/null) =~ ^go1\.([0-9]+) ]] && [ "${BASH_REMATCH[1]}" -ge 27 ]
}

has_recent_java() {
    [[ $(java --version 2>/dev/null) =~ ^[a-z]+\ ([0-9]+) ]] && [ "${BASH_REMATCH[1]}" -ge 25 ]
}

has_recent_maven() {
    [[ $(mvn --batch-mode --version 2>/dev/null) =~ Apache\ Maven\ ([0-9]+)\.([0-9]+) ]] &&
        ((BASH_REMATCH[1] > 3 || (BASH_REMATCH[1] == 3 && BASH_REMATCH[2] >= 10)))
}

brokers_install() {
    if has_recent_go; then
        broker_install nats "$nats_version" "$nats_sum"
    else
        say "the tests against NATS $nats_version are skipped: they need go 1.27 or later"
    fi
    if has_recent_java && has_recent_maven; then
        broker_install kafka "$kafka_version" "$kafka_sum"
        broker_install debezium "$debezium_version" "$debezium_sum"
        broker_install cloudevents "$cloudevents_version" "$cloudevents_sum"
        broker_install spring "$spring_version" "$spring_sum"
    else
        say "the tests against Kafka $kafka_version and Debezium are skipped:" \
            "they need Java 25 and Maven 3.10 or later"
    fi
}

# broker_install NAME VERSION SUM
broker_install() {
    local folder=$deps_dir/brokers/$1 log=$deps_dir/brokers/$1.log found
    [ "$(cat "$folder/installed" 2>/dev/null)" != "$2 $3" ] || return 0
    [ "$no_install" = 0 ] || die "$1 $2 is not in build/deps/brokers; run this without --no-install"
    say "installing $1 $2"
    rm -rf "$folder"
    mkdir -p "$folder"
    "$1_fetch" "$folder" >"$log" 2>&1 </dev/null || {
        tail -n 15 "$log" >&2
        die "could not install $1 $2 (whole log: $log)"
    }
    found=$("$1_print_sum" "$folder")
    [ "$found" = "$3" ] || die "$1 $2 has the checksum '$found', and cmake/dev/brokers.sh expects $3"
    echo "$2 $3" >"$folder/installed"
}

# Without optimization the server compiles much faster, and is fast enough for the tests.
nats_fetch() {
    CGO_ENABLED=0 GOBIN=$1 limited go install -trimpath -ldflags='-s -w' -gcflags='all=-dwarf=false' \
        -gcflags='github.com/nats-io/...=-N -l -dwarf=false' "github.com/nats-io/nats-server/v2@$nats_version"
}

nats_print_sum() {
    go version -m "$1/nats-server" | awk '$1 == "mod" { print $4 }'
}

kafka_fetch() { jars_fetch kafka "$kafka_version" "$1"; }
kafka_print_sum() { jars_print_sum "$1"; }

cloudevents_fetch() { jars_fetch cloudevents "$cloudevents_version" "$1"; }
cloudevents_print_sum() { jars_print_sum "$1"; }

spring_fetch() { jars_fetch spring "$spring_version" "$1"; }
spring_print_sum() { jars_print_sum "$1"; }

# Connect brings its own libraries. Second copies in the plugin would clash with them.
debezium_fetch() {
    jars_fetch debezium "$debezium_version" "$1" \
        -DincludeGroupIds=io.debezium,org.postgresql,com.mysql,org.antlr,com.datadoghq,com.google.protobuf
}
debezium_print_sum() { jars_print_sum "$1"; }

# jars_fetch NAME VERSION FOLDER [OPTION…]: what cmake/dev/NAME.pom.xml needs, into FOLDER/libs.
jars_fetch() {
    MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${MAVEN_OPTS:-}" limited mvn --batch-mode \
        --strict-checksums --file "cmake/dev/$1.pom.xml" "-D$1.version=$2" \
        org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies \
        -DincludeScope=runtime "-DoutputDirectory=$3/libs" "${@:4}"
}

jars_print_sum() (
    export LC_ALL=C
    cd "$1/libs" && sha256sum -- *.jar | sha256sum | cut -d ' ' -f 1
)
