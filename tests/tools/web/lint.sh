#!/usr/bin/env bash
# Lints the script of `ui`, and checks its types. Only this needs Node.js.
set -euo pipefail
cd "$(dirname "$0")/../../.."
if ! command -v npm >/dev/null; then
    echo "skipped: npm is missing, so crates/commands/solar-page/src/live.js is not checked" >&2
    [ -z "${CI:-}" ]
    exit
fi
tools=target/web-tools
mkdir -p $tools
cp tests/tools/web/{package.json,eslint.config.mjs} $tools
npm install --prefix $tools --silent --no-audit --no-fund --ignore-scripts
$tools/node_modules/.bin/eslint --config $tools/eslint.config.mjs --max-warnings 0 crates/commands/solar-page/src/live.js
$tools/node_modules/.bin/tsc --allowJs --checkJs --noEmit --strict --target es2022 --lib es2022,dom,dom.iterable crates/commands/solar-page/src/live.js
