# shellcheck shell=bash
# Records watch events in $WORK, and turns those of Deployments and Pods into fixtures.

FIXTURES=$ROOT/crates/model/solar-report/tests/fixtures/real-node

recording() { [ "${RECORD:-}" = 1 ]; }

# Appends one line for each event. The function becomes kubectl, so that `stop` ends it, and jq with it.
append_events() { # namespace resource file
    exec kubectl get -n "$1" "$2" --watch --output-watch-events -o json \
        > >(jq -c --unbuffered '{time: (now | todate), type, object}' >>"$WORK/$3")
}

start_watches() {
    start watch-releases append_events fleet releases releases.jsonl
    start watch-deployments append_events apps deployments workloads.jsonl
    start watch-pods append_events apps pods workloads.jsonl
}

# Writes the events of a scenario so far. A crash loop never ends, so the size is limited.
write_fixture() { # scenario
    jq -cn --arg scenario "$1" -f "$HERE/trim.jq" "$WORK/workloads.jsonl" |
        awk '(size += length($0) + 1) <= 60000' >"$FIXTURES/$1.jsonl"
}
