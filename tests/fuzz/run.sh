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

mkdir -p "$target"/corpus/{kptfile,yaml,resource_list,descriptor,template,git_response,image_layout} "$target"/failures
# The initial inputs are the files in the test cases.
for case in ../../crates/kpt/krm/tests/cases/*.txt; do
    awk -v out="$target/corpus" -v case="$(basename "$case" .txt)" '
        /^-- .* --$/ { file = out (/Kptfile/ ? "/kptfile/" : "/yaml/") case "-" ++number; next }
        file { print > file }' "$case"
done
for function in {a..l}; do
    { printf %s "$function"; cat seed.yaml; } >"$target/corpus/resource_list/seed-$function"
done
data=../../crates/lib/component-model/tests/data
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
# A manifest, an index that names it, and a file with both.
layout=$repository/layout seeds=$target/corpus/image_layout
digest() { sha256sum "$1" | cut -c 1-64; }
mkdir -p "$layout/blobs/sha256" && printf '{}' >"$layout/config"
printf '{"schemaVersion":2,"config":{"mediaType":"a","digest":"sha256:%s","size":2},"layers":[]}' "$(digest "$layout/config")" >"$seeds/manifest"
printf '{"schemaVersion":2,"manifests":[{"mediaType":"a","digest":"sha256:%s","size":1,"annotations":{"org.opencontainers.image.ref.name":"a.example/b:c"}}]}' \
    "$(digest "$seeds/manifest")" | tee "$layout/index.json" >"$seeds/index"
printf '{"indexDigest":"sha256:%s"}' "$(digest "$seeds/index")" >"$layout/oci-layout"
for blob in "$layout/config" "$seeds/manifest"; do cp "$blob" "$layout/blobs/sha256/$(digest "$blob")"; done
tar -C "$layout" --format ustar -b 1 -cf "$seeds/file" oci-layout index.json blobs

for name in ${TARGETS:-kptfile yaml resource_list descriptor template git_response image_layout}; do
    echo "=== $name"
    "$target/$host/release/$name" -max_total_time="${SECONDS_EACH:-60}" -max_len=20000 -timeout=10 -rss_limit_mb=1024 \
        -artifact_prefix="$target/failures/$name-" -print_final_stats=1 "$target/corpus/$name"
done
