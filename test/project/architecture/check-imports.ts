import { cruise, type ICruiseResult } from 'dependency-cruiser';
import { IMPORT_RULES } from './import-rules.ts';

/** Checks the imports of `machines/` and `src/` in a project's folder. */
export async function checkImports(baseDir: string): Promise<ICruiseResult['summary']> {
  const { output } = await cruise(
    ['machines', 'src'],
    {
      baseDir,
      validate: true,
      ruleSet: { forbidden: [...IMPORT_RULES] },
      tsPreCompilationDeps: true,
      doNotFollow: { path: 'node_modules|^examples/' },
      skipAnalysisNotInRules: true,
    },
    { exportsFields: ['exports'], conditionNames: ['import', 'node', 'default'] },
  );
  return (output as ICruiseResult).summary;
}
