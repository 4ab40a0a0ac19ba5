// A module hook that lets Node import TypeScript (https://nodejs.org/api/module.html#customization-hooks).
// tsx does this too, but it wraps each function to keep its name, which slows the simulator down.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { transformSync, version } from 'esbuild';

/** The test processes share their results through this folder. */
const CACHE = fileURLToPath(new URL('../../node_modules/.cache/typescript-hooks/', import.meta.url));
mkdirSync(CACHE, { recursive: true });

export function load(url, context, nextLoad) {
  if (!url.startsWith('file:') || !new URL(url).pathname.endsWith('.ts')) return nextLoad(url, context);
  const sourcefile = fileURLToPath(url);
  const text = readFileSync(sourcefile, 'utf8');
  const options = { loader: 'ts', target: 'node26', sourcemap: 'inline', sourcesContent: false, sourcefile };
  const cached =
    CACHE +
    createHash('sha1')
      .update(JSON.stringify([version, options, text]))
      .digest('hex');
  if (!existsSync(cached)) {
    // Another process must not read half a file.
    const draft = `${cached}.${process.pid}`;
    const { code } = transformSync(text, options);
    writeFileSync(draft, code);
    renameSync(draft, cached);
  }
  return { format: 'module', source: readFileSync(cached), shortCircuit: true };
}
