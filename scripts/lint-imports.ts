// Part of npm run lint: checks that machines/ and src/ follow the import rules.
import { fileURLToPath } from 'node:url';
import { checkImports } from '../test/project/architecture/check-imports.ts';
import { IMPORT_RULES } from '../test/project/architecture/import-rules.ts';

const { violations, totalCruised } = await checkImports(fileURLToPath(new URL('..', import.meta.url)));
// Without a version of TypeScript that it supports, dependency-cruiser skips all .ts files.
if (totalCruised <= 300)
  throw new Error(`dependency-cruiser found only ${totalCruised} modules; see "npx depcruise --info"`);
for (const { rule, from, to, cycle } of violations) {
  const path = [from, ...(cycle?.map(({ name }) => name) ?? [to])].join(' -> ');
  const advice = IMPORT_RULES.find(({ name }) => name === rule.name)?.comment;
  process.stderr.write(`${path}: ${rule.name}: ${advice}\n`);
  process.exitCode = 1;
}
process.stdout.write(`Checked the imports of ${totalCruised} modules.\n`);
