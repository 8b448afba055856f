# shellcheck shell=bash
# Messages, waiting and background processes. Each process has a log in $WORK.

declare -A PROCESSES=()

say() { printf '[%4d s] %s\n' "$SECONDS" "$*"; }

die() {
    echo "$*" >&2
    exit 2
}

need() { # program...
    local program
    for program in "$@"; do
        command -v "$program" >/dev/null || die "$program is missing. CONTRIBUTING.md says what 'make real-node' needs."
    done
}

# Shows the output of a command only if it fails.
quietly() { # command...
    local output
    output=$("$@" 2>&1) || die "'$*' failed: $output"
}

start() { # name command...
    "${@:2}" >>"$WORK/$1.log" 2>&1 </dev/null &
    PROCESSES[$1]=$!
}

stop() { # name
    local pid=${PROCESSES[$1]}
    unset "PROCESSES[$1]"
    { kill -KILL "$pid" && wait "$pid"; } 2>/dev/null || true
}

stop_all() {
    local name
    for name in "${!PROCESSES[@]}"; do stop "$name"; done
}

# Repeats a command until it succeeds, and returns 1 if the time is up. Ends the run if a background process has exited.
within() { # seconds command...
    local end=$((SECONDS + $1)) name
    until "${@:2}" >/dev/null 2>&1; do
        for name in "${!PROCESSES[@]}"; do
            kill -0 "${PROCESSES[$name]}" 2>/dev/null || die "$name has exited. See $WORK/$name.log."
        done
        [ "$SECONDS" -lt "$end" ] || return 1
        sleep 2
    done
}

# Like `within`, for a step without which the run cannot go on.
await() { # seconds expectation command...
    within "$1" "${@:3}" || die "Not within $1 s: $2. The logs are in $WORK."
    say "$2"
}

# Sets each variable to a free address on loopback. The ports lie below those of outgoing connections.
NEXT_PORT=$((20000 + RANDOM % 10000))
allocate() { # variable...
    local variable
    for variable in "$@"; do
        while [ -n "$(ss -Htan "sport = :$NEXT_PORT")" ]; do NEXT_PORT=$((NEXT_PORT + 1)); done
        printf -v "$variable" 127.0.0.1:%d $((NEXT_PORT++))
    done
}
