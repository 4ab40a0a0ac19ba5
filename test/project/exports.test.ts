import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Project, type SourceFile } from 'ts-morph';
import { expect, it } from 'vitest';

/** After a release, each exported name must be kept. `npx vitest run exports -u` accepts a change of the list. */

it('the package exports only the listed names', async () => {
  const { exports } = JSON.parse(readFileSync('package.json', 'utf8'));
  const project = new Project({ skipLoadingLibFiles: true, compilerOptions: { types: [], noResolve: true } });
  // Only `export *` needs another file. Loading all imports takes ten seconds.
  const load = (path: string): SourceFile => {
    const file = project.addSourceFileAtPath(path);
    for (const one of file.getExportDeclarations())
      if (one.isNamespaceExport()) load(join(dirname(path), one.getModuleSpecifierValue()!));
    return file;
  };
  const entries = Object.entries<{ types?: string }>(exports).flatMap(([path, { types }]) => {
    const source = types?.replace(/^\.\/dist\/types\/(.*)\.d\.ts$/, '$1.ts');
    return source === undefined ? [] : [{ path, file: load(source) }];
  });
  const lines = entries.flatMap(({ path, file }) =>
    file.getExportSymbols().map((symbol) => `actorum${path.slice(1)} ${symbol.getName()}\n`),
  );
  await expect(lines.sort().join('')).toMatchFileSnapshot('exports.txt');
});
