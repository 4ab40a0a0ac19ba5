import { posix } from 'node:path';
import { lineAt, type Source } from './sources.ts';
import type { Violation } from './violation.ts';

/** The rules that can be checked with regular expressions. */

type CodeRule = {
  readonly rule: string;
  /** The files to which the rule applies. */
  readonly holdsIn: (file: string) => boolean;
  /** The forbidden code. Comments and strings are not searched. */
  readonly forbidden: RegExp;
  readonly instead: string;
  /** Exempt files and folders, each with its reason. */
  readonly except?: { readonly [path: string]: string };
};

const inMachines = (file: string) => file.startsWith('machines/');
const inSource = (file: string) => file.startsWith('src/');
const everywhere = () => true;

const CLOCKS =
  /\bDate\b|\bperformance\b|\bhrtime\b|\b(?:set|clear)(?:Timeout|Interval|Immediate)\b|\bsetTimeout\b|\b(?:async|asap|animationFrame)Scheduler\b/g;
const RANDOMNESS = /\bMath\s*\.\s*random\b|\brandom(?:Bytes|UUID|Int|Fill|FillSync)\b|\bgetRandomValues\b/g;

export const CODE_RULES: readonly CodeRule[] = [
  {
    rule: 'Pure chart',
    holdsIn: inMachines,
    forbidden: new RegExp(
      `${CLOCKS.source}|${RANDOMNESS.source}|\\b(?:async|await|Promise|queueMicrotask|process|console|globalThis|fetch)\\b(?!\\s*\\??:)`,
      'g',
    ),
    instead:
      'a chart uses no clock, randomness, input, output or asynchronous code: events contain the time, the context has a random state, and all work is an effect',
  },
  {
    rule: 'One stepper',
    holdsIn: everywhere,
    forbidden:
      /\.\s*(?:transition|getInitialSnapshot|microstep)\s*\(|\b(?:createActor|interpret|initialTransition|getNextSnapshot|getInitialSnapshot|getMicrosteps|getNextTransitions)\b/g,
    instead: 'only src/core/runtime/step.ts advances charts',
    except: {
      'src/core/runtime/step.ts': 'it is the stepper',
      'src/client/connection.ts':
        'stock XState runs the session chart, so that pages need not load the stepper',
      'src/core/xstate/': 'it hosts the machines of users as real actors',
      'src/core/runtime/accelerate/': 'the stepper uses it to step charts',
      'src/core/maelstrom/protocol/': 'it runs the protocols of users as real actors',
      'src/server/actors/model/xstate.ts': 'it runs the machines of users as real actors',
      'src/tools/model-test/actor-session.ts': 'it runs the machines of users as real actors',
      'src/tools/paths/children.ts': 'it wraps the logics of their children',
      'src/tools/paths/sandbox.ts': 'it runs the machines of users as real actors',
    },
  },
  {
    rule: 'Private fields of XState',
    holdsIn: everywhere,
    forbidden:
      /(?<!\.)\._[a-z]\w*|\b(?:_(?:nodes|parent|actorScope|syncSnapshot|processingStatus|transitions|relay|sendInspectionEvent)|idMap|getTransitionData|retryResolve|actionExecutor|eventListeners)\b/g,
    instead: 'use or add a function of src/core/xstate/',
    except: {
      'src/core/xstate/': 'it has these functions',
      'src/core/platform/loader/': "it uses the private fields of Node's modules",
      'src/tools/model-test/real-work.ts': "it uses the private fields of Node's timers",
    },
  },
  {
    rule: 'Clocks only in src/core/platform',
    holdsIn: inSource,
    forbidden: CLOCKS,
    instead: 'get the time from a port (src/core/runtime/ports.ts), so that a simulation can replay it',
    except: {
      'src/core/platform/': 'it uses the operating system',
      'src/core/maelstrom/protocol/built-in-values.ts': 'it freezes dates',
      'src/server/etcd/': 'it sets the idle timeouts of sockets',
      'src/server/routes/backup-routes.ts': 'it sets the idle timeout of a socket',
      'src/server/http/web-fetch.ts': 'it stands in for that socket',
      'src/server/testing/test-node/test-clock.ts': 'it replaces the clocks of the code under test',
      'src/server/testing/test-node/test-node.ts': 'it takes a date as an option',
      'src/server/testing/scenario/timestamps.ts': 'it parses stored dates',
      'src/server/actors/model/capture.ts': 'it copies dates',
      'src/server/actors/model/tagged-json.ts': 'it stores dates',
      'src/server/actors/model/value-forms.ts': 'it stores dates',
      'src/server/actors/model/value-reader.ts': 'it stores dates',
      'src/server/actors/model/values.ts': 'it stores dates',
      'src/client/wire/rich-json.ts': 'it sends dates',
      'src/client/platform.ts': 'it has the clock of a library for other programs',
      'src/server/console/clock.ts': 'it has the clock of a page',
      'src/tools/processes/': 'it runs real processes in real time',
    },
  },
  {
    rule: 'Randomness only in src/core/platform',
    holdsIn: inSource,
    forbidden: RANDOMNESS,
    instead: 'draw from a seeded generator (machines/util/random.ts), so that a seed replays the run',
    except: {
      'src/core/platform/': 'it uses the operating system',
      'src/client/platform.ts': 'clients in other programs need different names',
    },
  },
  {
    rule: 'Stdout only for the protocol',
    holdsIn: inSource,
    forbidden: /\bprocess\s*\.\s*stdout\b|\bconsole\s*\./g,
    instead: 'return the text, or take a writer: only a command writes to stdout',
    except: {
      'src/tools/cli/': 'it has the commands',
      'src/server/cli/': 'it has the commands of the server',
      'src/main/sim-worker.ts': 'it silences a worker of a command',
      'src/core/maelstrom/protocol/node-actor.ts': "it sends the output of XState's log() to stderr",
    },
  },
  {
    rule: 'Send with emit',
    holdsIn: inSource,
    forbidden: /\b(?:inbox|outlet)\s*\.\s*next\b/g,
    instead:
      "call `emit` of src/core/runtime/chart-actor.ts, because RxJS would report the receiver's error too late",
  },
  {
    rule: 'One JSON parser',
    holdsIn: everywhere,
    forbidden: /\bJSON\s*\.\s*parse\b/g,
    instead:
      'call `fromJson` of machines/util/parse-json.ts, because some versions of Node confuse escaped field names',
    except: {
      'machines/util/parse-json.ts': 'it is the parser',
      'src/server/http/openapi.ts': 'it copies schemas with a reviver',
      'src/tools/histories/': 'the checkers share no code with what they check',
    },
  },
  {
    rule: 'Checked types',
    holdsIn: everywhere,
    forbidden: /(?:[:<|&,=]|\b(?:as|readonly|keyof|extends|is))\s*any\b(?=\s*(?:[\])},;>|&=[]|$))/gm,
    instead: 'write the type, or use `unknown` and check it',
    except: { 'machines/chart.ts': "it adapts XState's inferred types" },
  },
  {
    rule: 'Checked types',
    holdsIn: everywhere,
    forbidden: /(?<![\w$.])Object\s*\(/g,
    instead: 'it returns `any`, so call `asObject` or `isPrimitive` of src/core/util/containers.ts',
    except: { 'src/core/util/containers.ts': 'it has these functions' },
  },
];

const UNFINISHED = /\b(?:TODO|FIXME|XXX)\b|@ts-(?:ignore|nocheck|expect-error)/g;

export function codeViolations(sources: readonly Source[]): Violation[] {
  return sources.flatMap((source) => [
    ...CODE_RULES.flatMap((rule) => breaches(rule, source)),
    ...unfinished(source),
  ]);
}

function breaches({ rule, holdsIn, forbidden, instead, except = {} }: CodeRule, source: Source): Violation[] {
  const { file, code } = source;
  if (!holdsIn(file)) return [];
  if (Object.keys(except).some((path) => (path.endsWith('/') ? file.startsWith(path) : file === path)))
    return [];
  return [...code.matchAll(forbidden)].map((match) => ({
    rule,
    file,
    line: lineAt(code, match.index),
    text: `"${match[0].replace(/\s+/g, '')}": ${instead}`,
  }));
}

function unfinished({ file, text }: Source): Violation[] {
  return [...text.matchAll(UNFINISHED)].map((match) => ({
    rule: 'Nothing unfinished',
    file,
    line: lineAt(text, match.index),
    text: `"${match[0]}": finish it, or explain what is missing and why`,
  }));
}

/** Folders of test/ for one kind of test. The other folders mirror machines/ and src/. */
const KINDS_OF_TESTS = [
  'end-to-end',
  'regressions',
  'project',
  'machines/models',
  'machines/raft/paper',
  'server/end-to-end',
  'server/end-to-end/maintenance',
  'server/regressions',
  'server/formats',
  'server/docs',
  'guarantees',
  'server/guarantees',
  'core/maelstrom/golden',
];

/**
 * Checks that the tests of `src/a/` are in `test/a/`, and those of `machines/a/` in `test/machines/a/`.
 *
 * @param tests paths of the test files
 * @param files paths of the files of machines/ and src/
 */
export function mirrorViolations(tests: readonly string[], files: readonly string[]): Violation[] {
  const mirrored = files.map((file) => posix.dirname(file).replace(/^src\//, ''));
  const homes = new Set([...KINDS_OF_TESTS, ...mirrored].map((folder) => `test/${folder}`));
  const text = `move it into the folder of test/ that has the name of the tested folder, or into one of ${KINDS_OF_TESTS.join(', ')}`;
  return tests
    .filter((file) => !homes.has(posix.dirname(file)))
    .map((file) => ({ rule: 'Tests mirror the folders', file, line: 1, text }));
}
