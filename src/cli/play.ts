import { readFileSync, writeFileSync } from 'node:fs';
import { openBrowser } from '../host/browser.ts';
import { numberOption, parseOptions, UsageError, unwritable } from '../host/command-line.ts';
import { playPageFile } from '../host/package.ts';
import { RUN_OPTIONS } from '../testing/simulator/given.ts';
import { startServer } from '../ui/inspect/server.ts';
import { readLink } from '../ui/play/link.ts';
import { STORIES, storyNamed } from '../ui/play/stories/index.ts';
import { unservable, untilInterrupted } from './observers.ts';

/** What `actorum play --help` prints. */
export const PLAY_HELP = `Usage: actorum play [options]

Opens a simulated cluster in your browser. Kill its nodes, cut its links, look inside, and go back in time.

Examples:
  npx actorum play
  npx actorum play --story election
  npx actorum play --seed 129 --bug blind-vote
  npx actorum play --out play.html

  --story NAME    begin with a guided story:
${STORIES.map(({ id, title }) => `                    ${id.padEnd(12)}${title}`).join('\n')}
  --seed N        replay this run of "actorum sim". Its options, such as --nodes and --nemesis, work here, too
  --port N        the port of the page, on 127.0.0.1 (default: any free one)
  --no-open       only print the address
  --out FILE      write the page to a file, and exit. It works without a network, and on any static host
`;

const TEXT = { type: 'string' } as const;

/**
 * Serves the page until the user interrupts the command, or writes it to a file. Resolves with the exit code.
 * @throws UsageError if the command line is wrong, or the port is in use
 */
export async function playCommand(args: readonly string[]): Promise<number> {
  const {
    help,
    out,
    port: portText,
    'no-open': staysClosed,
    ...linked
  } = parseOptions('play', args, {
    ...Object.fromEntries(RUN_OPTIONS.map((name) => [name, TEXT])),
    story: TEXT,
    port: { type: 'string', default: '0' },
    out: TEXT,
    'no-open': { type: 'boolean' },
    help: { type: 'boolean', short: 'h' },
  });
  if (help) return print(PLAY_HELP.trimEnd());
  const link = Object.entries(linked)
    .map(([name, text]) => `${name}=${encodeURI(text)}`)
    .join('&');
  // Mistakes are reported here, and not only in the browser.
  const { story } = readLink(link);
  if (story !== null) storyNamed(story);
  const other = Object.keys(linked).find((name) => name !== 'story');
  if (story !== null && other !== undefined)
    throw new UsageError(`--${other} has no effect with --story`, 'leave one of them out');
  const fragment = link === '' ? '' : `#${link}`;
  const page = readFileSync(playPageFile(), 'utf8');
  if (out !== undefined) {
    try {
      writeFileSync(out, page);
    } catch (error) {
      throw unwritable('--out', out, error);
    }
    return print(out + fragment);
  }
  const port = numberOption('--port', portText, { min: 0, max: 65_535, whole: true });
  const server = await startServer({ page: () => page, port }).catch((error) => {
    throw unservable('--port', port, error);
  });
  const interrupted = untilInterrupted(process);
  print(`${server.url}${fragment} shows the cluster; Ctrl-C ends`);
  if (!staysClosed && process.stdout.isTTY) openBrowser(server.url + fragment);
  await interrupted;
  await server.close();
  return 0;
}

function print(text: string): number {
  process.stdout.write(`${text}\n`);
  return 0;
}
