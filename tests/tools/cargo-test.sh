#!/usr/bin/env bash
# Runs `cargo test` with the given arguments, and prints the 20 slowest tests, the failed ones and the totals at the end.
#
# Cargo runs one test binary at a time, which leaves the cores idle while a test waits for a server. So Cargo only queues
# the binaries, and they run in lanes side by side.
#
# PASSED   a folder in which to note the binaries that have passed. Such a binary only runs again once Cargo has rebuilt it,
#          or a file other than Rust code has changed.
set -uo pipefail
tools=$(dirname "$(realpath "$0")")

# Tests in virtual time use every core that they get. A low priority keeps them from delaying tests with real deadlines.
lane_of() { # binary
    case $1 in
    pipeline | simulation | supervision | decisions) echo virtual ;;
    servers) echo servers ;;
    *) echo others ;;
    esac
}

if [ "${1:-}" = --queue ]; then
    shift
    # Documentation tests are deleted when Cargo ends.
    [[ $1 == */deps/* ]] || exec "$@"
    note=${PASSED:-$QUEUE}/${1##*/}
    if [ "$note" -nt "$1" ] && [ "$note" -nt "$QUEUE/last-change" ]; then
        exit
    fi
    binary=${1##*/}
    binary=${binary%-*}
    lane=$(lane_of "$binary")
    {
        export -p
        printf 'cd %q\n' "$PWD"
        printf 'echo; echo Running %q of %q\n' "$binary" "$CARGO_PKG_NAME"
        # The test runner accepts --report-time only with -Zunstable-options, which RUSTC_BOOTSTRAP=1 allows.
        printf 'time RUSTC_BOOTSTRAP=1 nice -n %d' "$([ "$lane" = virtual ] && echo 19 || echo 0)"
        printf ' %q' "$@" -Zunstable-options --report-time --show-output
        printf ' 2>&1 | %q && touch -r "$QUEUE/began" %q' "$tools/count-skipped.sh" "$note"
        printf ' || echo %q of %q >>"$QUEUE/failed"\n' "$binary" "$CARGO_PKG_NAME"
    } >>"$QUEUE/$lane.lane"
    exit
fi

# Most slow tests wait for a server, so more threads than cores are useful.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$((2 * $(getconf _NPROCESSORS_ONLN)))}
QUEUE=$(mktemp -d)
export QUEUE
# Background jobs ignore Ctrl-C.
trap 'trap - INT TERM; rm -rf "$QUEUE"; kill 0' INT TERM
trap 'rm -rf "$QUEUE"' EXIT
if [ -n "${PASSED:-}" ]; then
    mkdir -p "$PASSED"
    while IFS= read -r -d '' file; do
        [[ $file == *.rs ]] || [ ! "$file" -nt "$QUEUE/last-change" ] || touch -r "$file" "$QUEUE/last-change"
    done < <(git ls-files -z --cached --others --exclude-standard)
fi
${CARGO:-cargo} --config "target.'cfg(all())'.runner=['$tools/cargo-test.sh','--queue']" test "$@" | tee "$QUEUE/docs.log"
status=$?

touch "$QUEUE/began"
export TIMEFORMAT='took %0R s, and %0U + %0S s of CPU time'
shopt -s nullglob
for lane in "$QUEUE"/*.lane; do
    name=$(basename "$lane" .lane)
    bash -o pipefail "$lane" 2>&1 | while IFS= read -r line; do printf '%-7s %s\n' "$name" "$line"; done | tee "$lane.log" &
done
wait

echo
echo "The 20 slowest tests, in seconds:"
awk '$2 == "Running" { binary = $3 }
     $2 == "test" && $NF ~ /^<[0-9.]+s>$/ { time = $NF; gsub(/[<>s]/, "", time); print time, binary ": " $3 }' \
    "$QUEUE"/*.log | sort -rn | head -n 20
echo
if [ -e "$QUEUE/failed" ]; then
    sed 's/^/Failed: /' "$QUEUE/failed"
    "$tools/failures.sh" "$QUEUE"/*.lane.log
    status=101
fi
sed -n 's/^[a-z ]\{0,8\}test result: [a-zA-Z]*\. //p' "$QUEUE"/*.log |
    awk '{ passed += $1; failed += $3; skipped += $5 } END { printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped }'
exit $status
