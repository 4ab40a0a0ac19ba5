import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

/** Measured code runs as users run it: bundled as `npm run build` bundles it. */
const ALIAS = { rxjs: './node_modules/rxjs/dist/esm/index.js' };
const ROOT = fileURLToPath(new URL('..', import.meta.url));

/**
 * Bundles a script of this folder.
 * @param dir where the bundle goes; whoever is given it removes it
 * @returns the bundle's path
 */
export async function bundleOf(script: string, dir: string): Promise<string> {
  const outfile = join(dir, `${script.replace(/\W/g, '-')}.mjs`);
  await build({
    absWorkingDir: ROOT,
    entryPoints: [join(ROOT, 'bench', script)],
    outfile,
    alias: ALIAS,
    bundle: true,
    external: ['lmdb'],
    platform: 'node',
    target: 'node26',
    format: 'esm',
    // Some packages are CommonJS, and load Node's modules with `require`.
    banner: {
      js: "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);",
    },
    logLevel: 'warning',
  });
  return outfile;
}
