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

mkdir -p "$target"/corpus/{kptfile,yaml,resource_list,descriptor,template,git_response} "$target"/failures
# The initial inputs are the files in the test cases.
for case in ../../crates/krm/tests/cases/*.txt; do
    awk -v out="$target/corpus" -v case="$(basename "$case" .txt)" '
        /^-- .* --$/ { file = out (/Kptfile/ ? "/kptfile/" : "/yaml/") case "-" ++number; next }
        file { print > file }' "$case"
done
for function in {a..l}; do
    { printf %s "$function"; cat seed.yaml; } >"$target/corpus/resource_list/seed-$function"
done
data=../../crates/component-model/tests/data
cp $data/*.yaml "$target/corpus/descriptor"
tar -C $data --transform 's/.*/component-descriptor.yaml/' -cf "$target/corpus/descriptor/archive" v2.yaml
awk -v out="$target/corpus/template/seed-" 'NR % 2 { print > (out NR) }' $data/templates.txt
# A pack with two commits, so that it has a delta, and the refs.
repository=$(mktemp -d)
trap 'rm -rf "$repository"' EXIT
in_repository() { git -C "$repository" -c user.name=test -c user.email=test@example.com "$@"; }
in_repository init -q && mkdir "$repository/a"
for last in 200 201; do
    seq $last >"$repository/a/b" && in_repository add . && in_repository commit -qm $last
done
in_repository pack-objects -q --all --stdout --delta-base-offset </dev/null >"$target/corpus/git_response/pack"
in_repository upload-pack --advertise-refs . >"$target/corpus/git_response/refs"

for name in ${TARGETS:-kptfile yaml resource_list descriptor template git_response}; do
    echo "=== $name"
    "$target/$host/release/$name" -max_total_time="${SECONDS_EACH:-60}" -max_len=20000 -timeout=10 -rss_limit_mb=1024 \
        -artifact_prefix="$target/failures/$name-" -print_final_stats=1 "$target/corpus/$name"
done
