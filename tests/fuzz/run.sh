#!/usr/bin/env bash
# Runs each fuzz target for SECONDS_EACH seconds (60). New inputs that increase coverage are kept in target/fuzz.
set -euo pipefail
cd "$(dirname "$0")"
target=$(cd ../.. && pwd)/target/fuzz
host=$(rustc -vV | sed -n 's/^host: //p')

# Coverage instrumentation for libFuzzer. These flags work on stable Rust.
flags="--cfg fuzzing -Cpasses=sancov-module -Ccodegen-units=1"
for option in level=4 inline-8bit-counters pc-table trace-compares; do
    flags+=" -Cllvm-args=-sanitizer-coverage-$option"
done
RUSTFLAGS=$flags CARGO_TARGET_DIR=$target ${CARGO:-cargo} build --release --target "$host"

mkdir -p "$target"/corpus/{kptfile,yaml,resource_list,descriptor} "$target"/failures
# The initial inputs are the files in the test cases.
for case in ../../crates/krm/tests/cases/*.txt; do
    awk -v out="$target/corpus" -v case="$(basename "$case" .txt)" '
        /^-- .* --$/ { file = out (/Kptfile/ ? "/kptfile/" : "/yaml/") case "-" ++number; next }
        file { print > file }' "$case"
done
for function in {a..l}; do
    { printf %s "$function"; cat seed.yaml; } >"$target/corpus/resource_list/seed-$function"
done
cp ../../crates/component-model/tests/data/* "$target/corpus/descriptor"

for name in ${TARGETS:-kptfile yaml resource_list descriptor}; do
    echo "=== $name"
    "$target/$host/release/$name" -max_total_time="${SECONDS_EACH:-60}" -max_len=20000 -timeout=10 -rss_limit_mb=1024 \
        -artifact_prefix="$target/failures/$name-" -print_final_stats=1 "$target/corpus/$name"
done
