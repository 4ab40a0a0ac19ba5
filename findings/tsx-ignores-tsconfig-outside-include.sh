#!/usr/bin/env bash
# tsx 4.23.15 applies tsconfig.json only to files that match "include". tsc also applies it to the files that they import.
# Seen: under the target ES2020, a field that the base class has set is 1 after tsc, and undefined under tsx. Neither warns.
# src/core/host/loader/ applies the options to every file, as tsc does.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . tsx@4.23.15 typescript@6.0.3
echo '{ "compilerOptions": { "target": "es2020", "module": "commonjs", "outDir": "out" }, "include": ["main.ts"] }' >tsconfig.json
echo 'import { User } from "./user"; console.log(String(new User().id));' >main.ts
cat >user.ts <<'TS'
class Base { constructor() { Object.assign(this, { id: 1 }); } }
export class User extends Base { id!: number; }
TS
npx tsc
test "$(node out/main.js)" = 1
test "$(npx tsx main.ts)" = undefined
echo 'as described'
