import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Extractor, ExtractorConfig, ExtractorLogLevel } from '@microsoft/api-extractor';

const SILENT = { default: { logLevel: ExtractorLogLevel.None } };

/** Writes a module that exports each entry point of the package as a namespace, so that shared types appear once. */
function writeEntry(folder: string): string {
  const { exports } = JSON.parse(readFileSync('package.json', 'utf8'));
  const lines = Object.entries<{ types?: string }>(exports).flatMap(([path, { types }]) => {
    const module = types?.replace(/^\.\/dist\/types\/(.*)\.d\.ts$/, './$1.js');
    const name = path.slice(2);
    return module === undefined ? [] : [`import * as ${name} from '${module}';\nexport { ${name} };\n`];
  });
  const file = join(folder, 'entry.d.ts');
  writeFileSync(file, lines.join(''));
  return file;
}

/** The report of API Extractor: each exported name with its declaration, and the types that those refer to. */
export function listTypes(): string[] {
  // The declarations must be inside the package, where their imports resolve.
  mkdirSync('store', { recursive: true });
  const folder = resolve(mkdtempSync('store/types-'));
  try {
    execFileSync('node_modules/.bin/tsc', ['-p', 'scripts/tsconfig.types.json', '--outDir', folder]);
    const entry = writeEntry(folder);
    const compilerOptions = { module: 'NodeNext', strict: true, skipLibCheck: true, types: ['node'] };
    const config = ExtractorConfig.prepare({
      configObjectFullPath: undefined,
      packageJsonFullPath: resolve('package.json'),
      configObject: {
        projectFolder: resolve('.'),
        mainEntryPointFilePath: entry,
        newlineKind: 'lf',
        compiler: { overrideTsconfig: { compilerOptions, files: [entry] } },
        apiReport: {
          enabled: true,
          includeForgottenExports: true,
          reportFileName: 'report',
          reportFolder: folder,
          reportTempFolder: join(folder, 'new'),
        },
        messages: { extractorMessageReporting: SILENT, tsdocMessageReporting: SILENT },
      },
    });
    Extractor.invoke(config, {
      localBuild: true,
      messageCallback: (message) => {
        message.handled = message.logLevel !== ExtractorLogLevel.Error;
      },
    });
    const [, code = ''] = readFileSync(join(folder, 'report.api.md'), 'utf8').split(/^```(?:ts)?$/m);
    return code.split('\n').filter((line) => !/^\s*(\/\/|$)/.test(line));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
