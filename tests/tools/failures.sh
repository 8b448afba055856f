#!/usr/bin/env bash
# Reads the output of cargo-test.sh, and prints each failed test with the first line of each of its panics.
# The whole message is further up, where a shortened log does not show it.
awk '{ text = substr($0, 1, 300) }
     $1 == "Running" && $3 == "of" { binary = $2 }
     text ~ /^---- .* stdout ----$/ { print "Failed test in " binary ": " $2 }
     follows_panic { print "    " place " " text; follows_panic = 0 }
     text ~ /^thread .* panicked at / { place = $NF; follows_panic = 1 }' "$@"
