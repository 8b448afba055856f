#!/usr/bin/env bash
# Runs `cargo test` with the given arguments, and counts a test that lacks its program as skipped. Prints the 30 slowest
# tests, the failed ones and the totals at the end.
#
# LOG   a file that keeps the whole output, with the time of each passed test
set -uo pipefail
tools=$(dirname "$(realpath "$0")")

if [ "${1:-}" = --run ]; then
    shift
    # Documentation tests have their own runner.
    [[ $1 == */deps/* ]] || exec "$@"
    selected=$("$@" --list) || exit
    [[ $selected == *": test"* ]] || exit 0
    binary=${1##*/}
    echo "Running ${binary%-*} of $CARGO_PKG_NAME"
    # The test runner accepts --report-time only with -Zunstable-options, which RUSTC_BOOTSTRAP=1 allows.
    RUSTC_BOOTSTRAP=1 "$@" -Zunstable-options --report-time --show-output 2>&1 | "$tools/count-skipped.sh"
    exit
fi

if [ -z "${LOG:-}" ]; then
    LOG=$(mktemp)
    trap 'rm -f "$LOG"' EXIT
fi
mkdir -p "$(dirname "$LOG")"
CARGO_TERM_QUIET=true ${CARGO:-cargo} --config "target.'cfg(all())'.runner=['$tools/cargo-test.sh','--run']" test "$@" --format pretty |
    tee "$LOG" | grep --line-buffered -vE '^(test .* \.\.\. ok( <.*>)?|running [0-9]+ tests?|test result: ok\. 0 passed; 0 failed; 0 ignored.*)?$'
status=${PIPESTATUS[0]}

echo
echo "The 30 slowest tests, in seconds:"
awk '$1 == "Running" { package = $4 }
     $1 == "test" && $NF ~ /^<[0-9.]+s>$/ { time = $NF; gsub(/[<>s]/, "", time); print time, package ": " $2 }' "$LOG" |
    sort -rn | sed -n 1,30p
echo
[ "$status" = 0 ] || "$tools/failures.sh" "$LOG"
sed -n 's/^test result: [a-zA-Z]*\. //p' "$LOG" |
    awk '{ passed += $1; failed += $3; skipped += $5 }
         END { printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped; exit passed + failed == 0 }' ||
    { echo "No test has run" >&2 && exit 1; }
exit "$status"
