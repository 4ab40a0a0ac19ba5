import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { ICruiseResult } from 'dependency-cruiser';
import { beforeAll, describe, expect, it } from 'vitest';
import { checkImports } from './architecture/check-imports.ts';
import { IMPORT_RULES } from './architecture/import-rules.ts';

// `npm run lint` applies the rules to the sources.
describe('the import rules', () => {
  /** A file, its text, and the rule that it breaks. */
  const PLANTED: readonly (readonly [string, string, string | null])[] = [
    ['src/core/util/up.ts', "import type { A } from '../runtime/a.ts';", 'core-layers'],
    ['src/core/util/unused.ts', '', 'core-for-the-node'],
    ['src/core/trace/up.ts', "import '../../tools/simulator/a.ts';", 'layers'],
    [
      'src/tools/ui/play/up.tsx',
      "export const page = () => import('../../cli/a.ts') && <p />;",
      'tools-layers',
    ],
    ['src/tools/cli/down.ts', "import '../../core/runtime/a.ts'; import 'node:fs'; import 'listed';", null],
    ['src/tools/faults/up.ts', "export * from '../simulator/a.ts';", 'tools-layers'],
    ['src/tools/ui/inspect/client.ts', "import type { A } from '../../../client/a.ts';", 'layers'],
    ['src/tools/cli/lab.ts', "export const load = () => import('../../server/cli/a.ts');", 'layers'],
    ['src/main/actorum.ts', "import '../server/cli/a.ts';", 'server-on-demand'],
    ['src/main/sim-worker.ts', "export const load = () => import('../server/cli/a.ts');", null],
    ['src/server/start/tools.ts', "import '../../tools/cli/index.ts';", 'server-without-tools'],
    ['src/server/actors/step/up.ts', "import '../owner/a.ts';", 'actors-layers'],
    ['src/server/http/up.ts', "import '../routes/a.ts';", 'server-layers'],
    ['src/server/routes/up.ts', "import '../index.ts';", 'top-files-last'],
    ['src/server/stores/node.ts', "import '../../core/maelstrom/index.ts';", 'stores-without-maelstrom'],
    ['src/server/actors/model/client.ts', "import '../../../client/a.ts';", 'actors-without-client'],
    ['src/tools/ui/charts/up.ts', "import '../play/a.ts';", 'ui-layers'],
    ['src/server/stores/conflict/other.ts', "import '../raft/a.ts';", 'independent-stores'],
    [
      'src/server/actors/raft.ts',
      "import type { A } from '../../core/replica/index.ts';",
      'independent-of-raft',
    ],
    ['src/server/stores/postgres/raft.ts', "import '../../../core/replica/index.ts';", 'independent-of-raft'],
    [
      'src/server/start/inside.ts',
      "import type { A } from '../../core/replica/raft/a.ts';",
      'base-through-entries',
    ],
    ['src/server/start/outside.ts', "import '../../core/replica/raft/index.ts';", null],
    ['src/tools/cli/sim.ts', "import '../simulator/a.ts';", null],
    ['src/server/cli/serve.ts', "import '../../tools/paths/index.ts';", 'no-testing-in-production'],
    ['src/tools/cli/node.ts', "import '../simulator/a.ts';", 'no-testing-in-production'],
    ['src/tools/cli/main.ts', "import '../simulator/a.ts';", 'testing-on-demand'],
    ['src/server/start/eager.ts', "import '../etcd/a.ts';", 'etcd-on-demand'],
    ['src/attic/box.ts', '', 'known-folders'],
    ['src/server/box.ts', '', 'known-folders'],
    ['src/tools/box.ts', '', 'known-folders'],
    ['src/server/start/egg.ts', "import type { Hen } from './hen.ts';", 'no-cycles'],
    ['machines/raft/lease.ts', "import type { A } from '../server/a.ts';", 'core-without-server-charts'],
    ['src/core/replica/lease.ts', "import '../../../machines/server/a.ts';", 'core-without-server-charts'],
    ['machines/package.ts', "import 'listed';", 'pure-charts'],
    ['machines/node.ts', "import 'node:fs';", 'pure-charts'],
    ['machines/runtime.ts', "import type { A } from '../src/core/runtime/a.ts';", 'pure-charts'],
    ['src/tools/histories/shared.ts', "import '../../../machines/util/json.ts';", 'independent-checkers'],
    ['src/client/shared.ts', "import '../core/runtime/index.ts';", 'independent-client'],
    ['src/core/runtime/accelerate/shared.ts', "import '../a.ts';", 'independent-accelerator'],
    ['src/core/wire/chart.ts', "import { a } from '../../../machines/a.machine.ts';", 'runs-no-chart'],
    ['src/core/wire/type.ts', "import type { a } from '../../../machines/a.machine.ts';", null],
    ['src/core/replica/node.ts', "import 'node:fs';", 'portable'],
    ['src/tools/simulator/host.ts', "import '../../core/platform/a.ts';", 'portable'],
    ['src/core/storage/files/node.ts', "import 'node:fs';", null],
    ['src/tools/cli/unlisted.ts', "import 'unlisted';", 'listed-dependencies'],
    ['src/tools/cli/absent.ts', "import 'absent';", 'listed-dependencies'],
    ['src/tools/cli/helper.ts', "import '../../../test/a.ts';", 'no-test-code'],
  ];
  const FILES = {
    ...Object.fromEntries(PLANTED),
    ...Object.fromEntries(
      [
        'core/runtime',
        'core/platform',
        'client',
        'server/actors/owner',
        'core/replica/raft',
        'server/routes',
        'server/etcd',
        'tools/cli',
        'server/stores/raft',
        'server/cli',
        'tools/simulator',
        'tools/ui/play',
      ].map((folder) => [`src/${folder}/a.ts`, '']),
    ),
    'src/core/maelstrom/protocol/index.ts': PLANTED.filter(
      ([file, , rule]) => file.startsWith('src/core/') && rule !== 'core-for-the-node',
    )
      .map(([file]) => `import '../../../../${file}';`)
      .join('\n'),
    'src/server/index.ts': '',
    'src/core/maelstrom/index.ts': '',
    'src/core/replica/index.ts': '',
    'src/core/runtime/index.ts': '',
    'src/tools/cli/index.ts': '',
    'src/tools/paths/index.ts': '',
    'src/server/start/hen.ts': "import type { Egg } from './egg.ts';",
    'src/core/replica/raft/index.ts': "export * from './a.ts';",
    'machines/util/json.ts': '',
    'machines/server/a.ts': '',
    'machines/a.machine.ts': '',
    'test/a.ts': '',
    'node_modules/listed/index.js': '',
    'node_modules/unlisted/index.js': '',
    'package.json': '{ "dependencies": { "listed": "1" } }',
  };

  let found: ICruiseResult['summary']['violations'] = [];
  beforeAll(async () => {
    const folder = mkdtempSync(join(tmpdir(), 'imports-'));
    for (const [file, text] of Object.entries<string>(FILES)) {
      mkdirSync(dirname(join(folder, file)), { recursive: true });
      writeFileSync(join(folder, file), text);
    }
    found = (await checkImports(folder)).violations;
    return () => rmSync(folder, { recursive: true });
  });

  it.each(PLANTED)('check %s: %s', (file, _, rule) => {
    const broken = found.filter(({ from }) => from === file).map(({ rule }) => rule.name);
    expect(broken).toEqual(rule === null ? [] : [rule]);
  });

  it('each have a planted violation', () => {
    const planted = PLANTED.flatMap(([, , rule]) => rule ?? []);
    expect(new Set(planted)).toEqual(new Set(IMPORT_RULES.map(({ name }) => name)));
  });
});
