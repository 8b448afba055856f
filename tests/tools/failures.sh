#!/usr/bin/env bash
# Reads the output of the lanes of cargo-test.sh, and prints each failed test with the first line of each of its panics.
# The whole message is thousands of lines further up, where a shortened log does not show it.
awk '{ text = substr($0, 9, 300) }
     $2 == "Running" && $4 == "of" { binary = $3 }
     text ~ /^---- .* stdout ----$/ { print "Failed test in " binary ": " $3 }
     follows_panic { print "    " place " " text; follows_panic = 0 }
     text ~ /^thread .* panicked at / { place = $NF; follows_panic = 1 }' "$@"
