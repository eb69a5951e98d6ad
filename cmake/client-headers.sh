#!/usr/bin/env bash
# client-headers.sh NAMES OUTPUT FOLDER…
# hide-symbols.sh gives the platform's clients other names in libplatform.a. Copies the headers of each FOLDER to
# the folder OUTPUT, with a line before each variable that leads the compiler to its new name.
set -euo pipefail
names=$1 output=$2
shift 2
rm -rf "$output"
for folder in "$@"; do
    find "$folder" -name '*.h' -printf '%P\n' | while read -r header; do
        mkdir -p "$output/$(dirname "$header")"
        awk 'NR == FNR { renamed[$1 ";"] = $0; next }
            $1 == "extern" && $NF in renamed { print "#pragma redefine_extname", renamed[$NF] }
            { print }' "$names" "$folder/$header" >"$output/$header"
    done
done
