#!/usr/bin/env bash
# Runs rustc for Cargo, and turns optimization off for test programs. They take longer to optimize than to run, because
# the libraries do their work. Cargo itself can only set one level for a whole package.
if [ "${2:-}" = --crate-name ] && [ "$3" != simulation ] && [[ " $* " == *" --test "* ]]; then
    exec "$@" -C opt-level=0
fi
exec "$@"
