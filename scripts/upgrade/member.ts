import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readText, sendPlainly } from '../../test/server/plain-request.ts';
import { eventually, type Program, type Workspace } from '../interop/workspace.ts';

/** A node that can restart with another installed release. */
export class Member {
  readonly url: string;
  readonly dataDir: string;
  readonly #args: readonly string[];
  #program: Program | null = null;

  constructor(httpPort: number, dataDir: string, options: readonly string[]) {
    this.url = `http://127.0.0.1:${httpPort}`;
    this.dataDir = dataDir;
    this.#args = ['serve', `--http=127.0.0.1:${httpPort}`, ...options];
  }

  /** Stops the node if it runs, starts it, and waits until it is ready. */
  async restart(release: Workspace): Promise<void> {
    await this.stop();
    const program = release.start('actorum', this.#args);
    this.#program = program;
    await eventually<unknown>(() => program.exitCode !== null || this.#get('/ready'));
    assert.equal(program.exitCode, null, program.output);
  }

  async stop(): Promise<void> {
    const program = this.#program;
    if (program === null) return;
    this.#program = null;
    if (program.kill('SIGTERM')) await once(program, 'close');
    assert.equal(program.exitCode, 0, program.output);
    assert.doesNotMatch(program.output, /cannot read|not a peer message/);
  }

  kill(): void {
    this.#program?.stop();
  }

  expectRefusal(release: Workspace): Promise<void> {
    return assert.rejects(release.run('actorum', this.#args), /written by a newer version/);
  }

  async readMetric(name: 'cluster_format' | 'newest_format'): Promise<number> {
    const [, value] = new RegExp(`^actorum_${name} (\\d+)$`, 'm').exec(await this.#get('/metrics')) ?? [];
    assert.ok(value, `${this.url} has no metric ${name}`);
    return Number(value);
  }

  async #get(path: string): Promise<string> {
    const response = await sendPlainly(this.url + path, { headers: { connection: 'close' } });
    const text = await readText(response);
    assert.equal(response.statusCode, 200, text);
    return text;
  }
}
