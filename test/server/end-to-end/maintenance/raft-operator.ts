import { expect, vi } from 'vitest';
import { Operator, PATIENCE, type Procedures } from './operator.ts';

/** With the default, a busy machine changes leaders so often that no snapshot is completed. */
const TIMING = ['--election-timeout-ms', '2000'];

/** Follows docs/deploy.md and docs/durability.md. */
export class RaftOperator extends Operator {
  /** The value of `--cluster` for each node that has it. The others have `--join`. */
  #initialMembers = new Map<string, string>();
  readonly #backups: { readonly file: string; readonly position: number }[] = [];

  protected ownProcedures(): Procedures {
    return {
      'transfer the leadership': () =>
        this.run('admin', 'transfer', this.prng.pick(this.members), '--via', this.pickUrl()),
      'compact a node': () => this.run('admin', 'compact', '--via', this.pickUrl()),
      'restore a backup': () => this.#restore(),
      'recover from the loss of a majority': () => this.#recover(),
    };
  }

  protected optionsOf(id: string): readonly string[] {
    const initialMembers = this.#initialMembers.get(id);
    if (initialMembers !== undefined) return [...TIMING, '--cluster', initialMembers, '--manual-init'];
    const [member = id] = this.othersThan(id);
    return [...TIMING, '--join', this.cluster.url(member), '--listen', this.cluster.peerAddress(id)];
  }

  protected async found(): Promise<void> {
    this.#initialMembers = new Map(this.members.map((id) => [id, this.cluster.formatMembers(this.members)]));
    this.launch(...this.members);
    for (const id of this.members) await this.awaitAnswer(id, '/health');
    await this.run('admin', 'init', '--via', this.pickUrl());
    await this.awaitReady();
  }

  /** A list is linearizable, so the first complete one must be right. */
  protected async verifyNode(id: string, position: number): Promise<void> {
    const differences = await vi.waitUntil(
      () => this.ledger.compare(this.cluster.url(id), position),
      PATIENCE,
    );
    expect(differences.slice(0, 10), id).toEqual([]);
  }

  protected async add(): Promise<void> {
    await this.#join(await this.planNode());
  }

  protected async backUp(): Promise<void> {
    const backup = { file: this.pathOf(`backup-${this.#backups.length}`), position: this.ledger.position };
    await this.run('backup', this.pickUrl(), backup.file);
    this.#backups.push(backup);
  }

  async #join(id: string): Promise<void> {
    this.#initialMembers.delete(id);
    this.members = [...this.members, id];
    await this.start(id);
  }

  async #restore(): Promise<void> {
    const { file, position } = this.prng.pick(this.#backups);
    await this.destroy(this.members);
    // A restore needs an empty cluster.
    await this.ledger.stop();
    this.ledger.rollBack(position);
    await this.found();
    await this.run('restore', this.pickUrl(), file);
    await this.awaitReady();
    this.ledger.start();
  }

  async #recover(): Promise<void> {
    const survivor = this.prng.pick(this.members);
    const lost = this.othersThan(survivor);
    await this.stop(survivor);
    await this.awaitWrites();
    await this.destroy(lost);
    await this.run('admin', 'recover', this.pathOf(survivor), '--accept-data-loss');
    this.ledger.rollBack(this.verified);
    this.members = [survivor];
    await this.start(survivor);
    for (const id of lost) await this.#join(id);
  }
}
