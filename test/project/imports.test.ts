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
    ['src/util/up.ts', "import type { A } from '../runtime/a.ts';", 'layers'],
    ['src/ui/play/up.tsx', "export const page = () => import('../../cli/a.ts') && <p />;", 'layers'],
    ['src/cli/down.ts', "import '../runtime/a.ts'; import 'node:fs'; import 'listed';", null],
    ['src/testing/faults/up.ts', "export * from '../simulator/a.ts';", 'testing-layers'],
    ['src/ui/inspect/client.ts', "import type { A } from '../../client/a.ts';", 'layers'],
    ['src/cli/lab.ts', "export const load = () => import('../server/cli/a.ts');", 'layers'],
    ['src/main/actorum.ts', "import '../server/cli/a.ts';", 'server-on-demand'],
    ['src/main/sim-worker.ts', "export const load = () => import('../server/cli/a.ts');", null],
    ['src/server/tools.ts', "import '../ui/play/a.ts';", 'server-without-tools'],
    ['src/server/actors/step/up.ts', "import '../owner/a.ts';", 'actors-layers'],
    ['src/server/http/up.ts', "import '../routes/a.ts';", 'server-layers'],
    ['src/server/routes/up.ts', "import '../a.ts';", 'top-files-last'],
    ['src/server/stores/node.ts', "import '../../maelstrom/a.ts';", 'stores-without-maelstrom'],
    ['src/server/actors/model/client.ts', "import '../../../client/a.ts';", 'actors-without-client'],
    ['src/ui/charts/up.ts', "import '../play/a.ts';", 'ui-layers'],
    ['src/server/stores/conflict/other.ts', "import '../raft/a.ts';", 'independent-stores'],
    ['src/server/actors/raft.ts', "import type { A } from '../../replica/node.ts';", 'independent-of-raft'],
    ['src/server/stores/postgres/raft.ts', "import '../../../replica/node.ts';", 'independent-of-raft'],
    ['src/server/inside.ts', "import type { A } from '../replica/raft/a.ts';", 'raft-through-index'],
    ['src/server/outside.ts', "import '../replica/raft/index.ts';", null],
    ['src/cli/sim.ts', "import '../testing/simulator/a.ts';", null],
    ['src/server/cli/serve.ts', "import '../../cli/sim.ts';", 'no-testing-in-production'],
    ['src/cli/node.ts', "import '../testing/simulator/a.ts';", 'no-testing-in-production'],
    ['src/cli/main.ts', "import '../testing/simulator/a.ts';", 'testing-on-demand'],
    ['src/server/eager.ts', "import './etcd/a.ts';", 'etcd-on-demand'],
    ['src/attic/box.ts', '', 'known-folders'],
    ['src/testing/box.ts', '', 'known-folders'],
    ['src/server/egg.ts', "import type { Hen } from './hen.ts';", 'no-cycles'],
    ['machines/raft/lease.ts', "import type { A } from '../server/a.ts';", 'core-without-server-charts'],
    ['src/replica/lease.ts', "import '../../machines/server/a.ts';", 'core-without-server-charts'],
    ['machines/package.ts', "import 'listed';", 'pure-charts'],
    ['machines/node.ts', "import 'node:fs';", 'pure-charts'],
    ['machines/runtime.ts', "import type { A } from '../src/runtime/a.ts';", 'pure-charts'],
    ['src/testing/histories/shared.ts', "import '../../../machines/json.ts';", 'independent-checkers'],
    ['src/client/shared.ts', "import '../runtime/a.ts';", 'independent-client'],
    ['src/runtime/accelerate/shared.ts', "import '../a.ts';", 'independent-accelerator'],
    ['src/wire/chart.ts', "import { a } from '../../machines/a.machine.ts';", 'runs-no-chart'],
    ['src/wire/type.ts', "import type { a } from '../../machines/a.machine.ts';", null],
    ['src/replica/node.ts', "import 'node:fs';", 'portable'],
    ['src/testing/simulator/host.ts', "import '../../host/a.ts';", 'portable'],
    ['src/storage/files/node.ts', "import 'node:fs';", null],
    ['src/cli/unlisted.ts', "import 'unlisted';", 'listed-dependencies'],
    ['src/cli/absent.ts', "import 'absent';", 'listed-dependencies'],
    ['src/cli/helper.ts', "import '../../test/a.ts';", 'no-test-code'],
  ];
  const FILES = {
    ...Object.fromEntries(PLANTED),
    ...Object.fromEntries(
      [
        'runtime',
        'host',
        'client',
        'server/actors/owner',
        'maelstrom',
        'replica/raft',
        'server',
        'server/routes',
        'server/etcd',
        'cli',
        'server/stores/raft',
        'server/cli',
        'testing/simulator',
        'ui/play',
      ].map((folder) => [`src/${folder}/a.ts`, '']),
    ),
    'src/server/hen.ts': "import type { Egg } from './egg.ts';",
    'src/replica/raft/index.ts': "export * from './a.ts';",
    'machines/json.ts': '',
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
