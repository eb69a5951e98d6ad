#!/bin/sh
# A member of a group, made of curl and jq. It runs COMMAND for each event, with the event's JSON on
# standard input. If COMMAND fails, the event is delivered again.
#
#     consume.sh http://127.0.0.1:2320 orders billing ./bill.sh
#
# Under `dctl services register` it sends the token of the process. With TLS, TLS_CA, TLS_CERT and
# TLS_KEY name its files.
url=$1/draft.events.v1.GroupService stream=$2 group=$3
shift 3

call() { # METHOD FIELDS
    jq -n --arg stream "$stream" --arg group "$group" --argjson more "$2" '{$stream, $group} + $more' |
        curl --silent --show-error --fail-with-body --max-time 60 --json @- "$url/$1" \
            ${TLS_CA:+--cacert "$TLS_CA"} ${TLS_CERT:+--cert "$TLS_CERT" --key "$TLS_KEY"} \
            --header @/dev/fd/3 3<<END # ps would show an argument
${DRAFT_TOKEN_FILE:+authorization: Bearer $(cat "$DRAFT_TOKEN_FILE")}
END
}

while true; do
    if ! pulled=$(call Pull '{"waitMs": 20000}'); then
        printf '%s\n' "$pulled" >&2
        sleep 1
        continue
    fi
    token=$(printf '%s' "$pulled" | jq '.deliveries[0].token // empty')
    [ -n "$token" ] || continue
    if printf '%s' "$pulled" | jq -c '.deliveries[0].event' | "$@"; then kind=ACK; else kind=NACK; fi
    call Answer "{\"answers\": [{\"token\": $token, \"kind\": \"$kind\"}]}" |
        jq -r '.message // (.stale[]? | "answered too late: \(.)")' >&2
done
