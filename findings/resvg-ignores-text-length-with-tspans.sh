#!/usr/bin/env bash
# @resvg/resvg-js 2.6.2 ignores the textLength of a <text> whose characters are in a <tspan>. SVG applies it to the whole
# element, as browsers do. Without the <tspan>, or with textLength on it, resvg fits the text.
# Seen with the DejaVu fonts, for textLength="50": plain 50, on the tspan 50, around a tspan 123.
# It needs one installed font. src/tools/ui/charts/draw/svg.ts fits each tspan of a PNG.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm init -y >/dev/null
npm install --silent --ignore-scripts @resvg/resvg-js@2.6.2
cat > main.cjs <<'END'
const { Resvg } = require('@resvg/resvg-js');
const fit = 'textLength="50" lengthAdjust="spacingAndGlyphs"';
const widthOf = (text) =>
  Math.round(new Resvg(`<svg xmlns="http://www.w3.org/2000/svg" width="500" height="50">${text}</svg>`).getBBox().width);
const plain = widthOf(`<text y="20" ${fit}>WWWWWWWWWW</text>`);
const inner = widthOf(`<text y="20"><tspan ${fit}>WWWWWWWWWW</tspan></text>`);
const outer = widthOf(`<text y="20" ${fit}><tspan>WWWWWWWWWW</tspan></text>`);
console.log(`plain ${plain}, on the tspan ${inner}, around a tspan ${outer}`);
if (Math.abs(plain - 50) > 2 || Math.abs(inner - 50) > 2 || outer < 70) process.exit(1);
END
node main.cjs
