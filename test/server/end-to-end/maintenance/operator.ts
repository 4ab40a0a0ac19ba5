import { execFile } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { Prng } from '../../../../src/core/util/prng.ts';
import { BUNDLE } from '../../../end-to-end/node-process.ts';
import type { Answer } from '../../plain-request.ts';
import { ServedCluster } from '../../served-cluster.ts';
import { ask, Ledger } from './ledger.ts';

export const PATIENCE = { timeout: 300_000, interval: 300 };

export type Procedures = { readonly [name: string]: () => Promise<void> };

/** Maintains a cluster of real processes as documented. This class has what both stores share. */
export abstract class Operator {
  readonly cluster = new ServedCluster();
  readonly ledger: Ledger;
  members: readonly string[] = [];
  protected readonly prng: Prng;
  /** The position in the ledger up to which every member was seen to have all changes. */
  protected verified = 0;
  #names = 0;

  constructor(seed: number) {
    this.prng = new Prng(seed);
    this.ledger = new Ledger(() => this.members.map((id) => this.cluster.url(id)), this.prng.fork());
  }

  /** Starts the members as a new cluster. */
  protected abstract found(): Promise<void>;
  protected abstract optionsOf(id: string): readonly string[];
  /** Fails unless the node has the changes up to this position. */
  protected abstract verifyNode(id: string, position: number): Promise<void>;
  protected abstract add(): Promise<void>;
  protected abstract backUp(): Promise<void>;
  protected abstract ownProcedures(): Procedures;

  /** Starts three nodes with data, takes a first backup, and starts the clients. */
  async begin(): Promise<void> {
    this.members = [await this.planNode(), await this.planNode(), await this.planNode()];
    await this.found();
    await this.ledger.fill();
    await this.verify();
    this.ledger.start();
    await this.backUp();
  }

  /** Every procedure once, in random order. */
  drawRound(): [name: string, perform: Procedures[string]][] {
    const procedures: Procedures = {
      'restart all nodes in turn': () => this.#inTurn((id) => this.stop(id)),
      'replace all disks in turn': () => this.#inTurn((id) => this.retire(id)),
      'restart a node after a crash': () => this.#crash(),
      'add a node': () => this.add(),
      'remove a running node': () => this.#remove('running'),
      'remove a node that is gone': () => this.#remove('gone'),
      'take a backup': () => this.backUp(),
      ...this.ownProcedures(),
    };
    return this.prng.shuffled(Object.entries(procedures));
  }

  async verify(): Promise<void> {
    const { position } = this.ledger;
    for (const id of this.members) await this.verifyNode(id, position);
    expect
      .soft(this.ledger.violations.splice(0).slice(0, 10), `wrong answers up to change ${position}`)
      .toEqual([]);
    this.verified = position;
  }

  /** Lets the clients get some changes acknowledged. */
  async awaitWrites(): Promise<void> {
    const { position } = this.ledger;
    await expect.poll(() => this.ledger.position, PATIENCE).toBeGreaterThan(position + 20);
  }

  protected async planNode(): Promise<string> {
    this.#names += 1;
    const id = `n${this.#names}`;
    await this.cluster.reserve(id);
    return id;
  }

  protected launch(...ids: readonly string[]): void {
    for (const id of ids) this.cluster.run(id, ...this.optionsOf(id));
  }

  /** Starts these nodes, and waits until the next node may be stopped. */
  protected async start(...ids: readonly string[]): Promise<void> {
    this.launch(...ids);
    await this.awaitReady();
  }

  protected async awaitReady(): Promise<void> {
    for (const id of this.members) await this.awaitAnswer(id, '/ready');
  }

  /** Repeats a request until the node responds with 200 and a body that `fits`. */
  protected async awaitAnswer(
    id: string,
    path: string,
    fits = (_body: Answer['body']) => true,
  ): Promise<void> {
    await expect
      .poll(() => ask(this.cluster.url(id) + path), { ...PATIENCE, message: `GET ${path} at ${id}` })
      .toSatisfy((answer) => answer?.status === 200 && fits(answer.body));
  }

  protected async stop(id: string): Promise<void> {
    expect(await this.cluster.stop(id), `the exit code of ${id}`).toBe(0);
  }

  /** Stops a node, and deletes its directory. */
  protected async retire(id: string): Promise<void> {
    await this.stop(id);
    rmSync(this.pathOf(id), { recursive: true });
  }

  /** Kills nodes, and deletes their directories. */
  protected async destroy(ids: readonly string[]): Promise<void> {
    await Promise.all(ids.map((id) => this.cluster.stop(id, 'SIGKILL')));
    for (const id of ids) rmSync(this.pathOf(id), { recursive: true });
  }

  protected pathOf(name: string): string {
    return join(this.cluster.directory, name);
  }

  protected othersThan(id: string): readonly string[] {
    return this.members.filter((other) => other !== id);
  }

  protected pickUrl(ids = this.members): string {
    return this.cluster.url(this.prng.pick(ids));
  }

  /** Runs `actorum`. @throws Error unless it exits with 0 */
  protected async run(...args: readonly string[]): Promise<void> {
    await promisify(execFile)(process.execPath, [BUNDLE, ...args]);
  }

  async #inTurn(end: (id: string) => Promise<void>): Promise<void> {
    for (const id of this.prng.shuffled(this.members)) {
      await end(id);
      await this.start(id);
    }
  }

  async #crash(): Promise<void> {
    const id = this.prng.pick(this.members);
    await this.cluster.stop(id, 'SIGKILL');
    await this.start(id);
  }

  async #remove(state: 'running' | 'gone'): Promise<void> {
    if (this.members.length <= 3) await this.add();
    const id = this.prng.pick(this.members);
    if (state === 'gone') await this.retire(id);
    await this.run('admin', 'remove', id, '--via', this.pickUrl(this.othersThan(id)));
    if (state === 'running') await this.retire(id);
    this.members = this.othersThan(id);
    await this.awaitReady();
  }
}
