import { listNodeClocks, OTHER_CLOCKS, WALL_CLOCKS } from './clocks.ts';
import { outsideWorld } from './current.ts';
import { below, type Call, type Entry, refuse } from './entry.ts';
import { listNodeRandomNumbers, RANDOM_NUMBERS } from './random.ts';
import { listNodeTimers, TIMERS } from './timers.ts';

/**
 * Lists the built-in functions whose results can differ between two runs of a user's code, such as clocks, random numbers
 * and timers. The tools simulate such a function (virtual), make it throw (refused), or note its calls (watched).
 * test/core/platform/world/classification.test.ts fails if Node has a built-in that is neither here nor exempt.
 */

function refused(advice: string, paths: readonly string[]): Entry[] {
  return paths.map((path) => ({ path, kind: 'refused', answer: (call) => refuse(call, advice) }));
}

/** These stay real, because most of their uses give the same result each time. */
function watched(paths: readonly string[]): Entry[] {
  return paths.map((path) => ({
    path,
    kind: 'watched',
    answer({ world, name, real }) {
      world.watch?.(name);
      return real();
    },
  }));
}

/** The console of a test runner reads the clock and starts timers, which must not count as calls of the machine. */
function output(path: string): Entry {
  return {
    path,
    kind: 'output',
    answer: ({ world, args, real }) => (world.mutes?.(args) ? undefined : outsideWorld(real)),
  };
}

const AT_ONCE = 'a step must do all its work at once, so raise an event, or wait with "after"';
const NO_KEYS = 'create keys outside of the machine, or derive them from random bytes';

/** Node's own streams call `process.nextTick`, as for each log line. */
function refuseTick(call: Call): unknown {
  return call.world.refuse && !isCalledByNode() ? refuse(call, AT_ONCE) : call.real();
}

/** Whether the caller of an entry is a module of Node. It has called a proxy, so its frame follows that of the trap. */
function isCalledByNode(): boolean {
  const frames = process.getBuiltinModule('node:util').getCallSites(10);
  const trap = frames.findIndex(({ functionName }) => functionName === 'apply');
  if (trap < 0) throw new Error('the stack does not show the trap `apply` of world/install.ts');
  return frames[trap + 1]?.scriptName.startsWith('node:') === true;
}

function listNodeEntries(): Entry[] {
  return [
    ...listNodeClocks(),
    ...listNodeRandomNumbers(),
    ...listNodeTimers(),
    { path: 'process.nextTick', kind: 'refused', answer: refuseTick },
    ...refused('measure time with performance.now()', [
      ...below('process', 'cpuUsage threadCpuUsage resourceUsage'),
      ...below('performance', 'eventLoopUtilization nodeTiming timerify'),
      ...below('node:perf_hooks', 'eventLoopUtilization monitorEventLoopDelay PerformanceMark timerify'),
    ]),
    ...refused(NO_KEYS, [
      ...below('node:crypto', 'generateKey generateKeySync generateKeyPair generateKeyPairSync'),
      ...below('node:crypto', 'generatePrime generatePrimeSync createDiffieHellman'),
      ...below('node:crypto', 'ECDH.prototype.generateKeys DiffieHellman.prototype.generateKeys'),
      'node:crypto.DiffieHellmanGroup.prototype.generateKeys',
    ]),
    ...watched([
      ...below('process', 'memoryUsage memoryUsage.rss availableMemory getActiveResourcesInfo'),
      ...below('node:perf_hooks', 'createHistogram createSlidingWindowHistogram'),
      ...below('node:os', 'cpus freemem loadavg'),
      ...below('node:crypto', 'sign Sign.prototype.sign publicEncrypt encapsulate'),
      ...below('node:fs', 'existsSync readFileSync readdirSync statSync'),
    ]),
  ];
}

/** All entries besides `DATE`. The build of a page leaves out those that only Node has. */
export const TABLE: readonly Entry[] = [
  ...WALL_CLOCKS,
  ...OTHER_CLOCKS,
  ...RANDOM_NUMBERS,
  ...TIMERS,
  ...refused(AT_ONCE, ['queueMicrotask', 'Atomics.waitAsync']),
  ...refused('make a request in an invocation, or with rpc in a protocol', ['fetch']),
  ...refused(AT_ONCE, ['MessagePort.prototype.postMessage', 'BroadcastChannel.prototype.postMessage']),
  ...refused('use performance.now()', ['performance.toJSON', 'PerformanceMark']),
  ...refused(NO_KEYS, ['crypto.subtle.generateKey']),
  ...watched(['Atomics.wait', 'WeakRef.prototype.deref']),
  ...below('console', 'log info debug warn error').map(output),
  ...(globalThis.process === undefined ? [] : listNodeEntries()),
];
