#!/usr/bin/env bash
# hide-symbols.sh NM OBJCOPY LIBRARY OUTPUT [MODULE…]
# Copies LIBRARY with a prefix on the modules' own names and on those that protoc-gen-chassis made,
# so that none collides with a name in a user's program. The messages of gRPC and OpenTelemetry get it
# too: ours are subsets, and a program may compile the originals.
set -euo pipefail
nm=$1 objcopy=$2 library=$3 output=$4
shift 4
{
    [ $# = 0 ] || "$nm" --defined-only --extern-only "$@"
    "$nm" --defined-only --extern-only --print-file-name "$library" |
        grep -E '[.]chassis[.]c[.]o:| (grpc|opentelemetry)__'
} | awk 'NF >= 3 && $NF ~ /^[a-z]/ && $NF !~ /^chassis_/ { print $NF, "chassis_private_" $NF }' | sort -u >"$output.names"
"$objcopy" --redefine-syms="$output.names" "$library" "$output"
