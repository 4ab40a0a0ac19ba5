import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { transformSync } from 'esbuild';
import { freePorts } from '../../test/support/ports.ts';
import { eventually, type Program, type Workspace } from './workspace.ts';

/** What the recipes for applications share. They run the code blocks of the documentation, and not copies of them. */

export const POLL = readFileSync('examples/next/poll.ts', 'utf8');
/** After this edit, each vote counts a hundred times. */
const EDITED_POLL = POLL.replace('votes + 1', 'votes + 100');
export const PLAIN_POLL = transformSync(POLL, { loader: 'ts' }).code;

/** Returns the first code block of a page in docs/ that contains `marker`. */
export function readBlock(page: string, marker: string): string {
  const blocks = readFileSync(`docs/${page}`, 'utf8').matchAll(/^```\w*\n(.*?)^```$/gms);
  const block = [...blocks].find(([whole]) => whole.includes(marker))?.[1];
  assert.ok(block, `docs/${page} has no code block with "${marker}"`);
  return block;
}

/** Writes the files that the page about embedding shows under these names. A node gets a free port. */
export function writeDocumented(workspace: Workspace, ...names: readonly string[]): void {
  for (const name of names) {
    const text = readBlock('actors/embedding.md', ` ${name}\n`);
    workspace.write(name, text.replace('startNode({', "startNode({ http: '127.0.0.1:0',"));
  }
}

export async function findFreeUrl(): Promise<URL> {
  return new URL(`http://127.0.0.1:${(await freePorts(1))[0]}`);
}

/** Runs a command line that starts a node, and waits until that is ready. */
export async function startNode(workspace: Workspace, line: string, env: NodeJS.ProcessEnv = {}) {
  const { host, origin: url } = await findFreeUrl();
  const [command = '', ...args] = line.split(' ');
  const program = workspace.start(command, [...args, `--http=${host}`], { env });
  await waitUntilReady(program, url);
  return { url, program };
}

/** Starts nginx with these directives in its `http` block. */
export function startNginx(workspace: Workspace, directives: string): void {
  const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path temp;`,
  );
  const config = `user ${userInfo().username}; daemon off; master_process off; pid pid; events {}
http { access_log off; ${folders.join(' ')} ${directives} }`;
  workspace.start('nginx', [
    '-p',
    workspace.dir,
    '-e',
    'stderr',
    '-c',
    workspace.write('nginx.conf', config),
  ]);
}

/** Waits for a server's first response other than 503. @throws Error if that is a failure, or the program exits */
export async function waitUntilReady(program: Program, url: string): Promise<void> {
  const status = await eventually(async () => {
    if (program.exitCode !== null) return 'exited';
    const { status } = await fetch(`${url}/ready`);
    assert.notEqual(status, 503);
    return status;
  });
  assert.equal(status, 200);
}

/** Sends a vote through the HTTP API at `url`, and returns the number of votes. */
export async function vote(url: string, id = 'lunch'): Promise<number> {
  const response = await fetch(`${url}/actors/poll/${id}`, { method: 'POST', body: '{"type": "VOTE"}' });
  const text = await response.text();
  assert.equal(response.status, 200, text.slice(0, 1000));
  return JSON.parse(text).context.votes;
}

/** Edits a machine under a running dev server, and checks that its actor continues with the new code. */
export async function checkReload(workspace: Workspace, url: string, file = 'poll.ts'): Promise<void> {
  const before = await vote(url);
  workspace.write(file, EDITED_POLL);
  await eventually(async () => assert.equal(await vote(url, crypto.randomUUID()), 100));
  assert.equal(await vote(url), before + 100);
}
