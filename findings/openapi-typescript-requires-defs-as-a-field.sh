#!/usr/bin/env bash
# In openapi-typescript 7.13.0, the $defs of an object schema become a required field of its values, although JSON Schema
# only keeps definitions there. zod emits $defs for named and recursive schemas. Seen for a valid value: TS2741, Property
# '$defs' is missing. src/server/http/openapi.ts makes each definition a component of its own.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . openapi-typescript@7.13.0 typescript@5.9.3
cat >api.json <<'JSON'
{
  "openapi": "3.1.0",
  "info": { "title": "parcels", "version": "1" },
  "components": {
    "schemas": {
      "Move": {
        "type": "object",
        "properties": { "to": { "$ref": "#/components/schemas/Move/$defs/City" } },
        "$defs": { "City": { "type": "string" } }
      }
    }
  }
}
JSON
npx openapi-typescript api.json -o api.d.ts >/dev/null
echo "export const move: import('./api').components['schemas']['Move'] = { to: 'Oslo' };" >use.ts
npx tsc --noEmit --strict --lib es5 use.ts >errors.txt || true
grep -qF "TS2741: Property '\$defs' is missing" errors.txt
echo 'as described'
