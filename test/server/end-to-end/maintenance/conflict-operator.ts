import { cpSync } from 'node:fs';
import { expect } from 'vitest';
import { Operator, PATIENCE, type Procedures } from './operator.ts';

/** A copy of the directory of the node `id`, with the members and the position in the ledger at that time. */
type Backup = {
  readonly path: string;
  readonly id: string;
  readonly members: readonly string[];
  readonly position: number;
};

/** Follows the section "Maintenance" of docs/operate-a-conflict-store.md. */
export class ConflictOperator extends Operator {
  readonly #mode: 'lww' | 'vv';
  #backups: Backup[] = [];
  #copies = 0;

  constructor(seed: number, mode: 'lww' | 'vv') {
    super(seed);
    this.#mode = mode;
  }

  protected ownProcedures(): Procedures {
    return {
      'restore one node from its copy': () => this.#restoreNode(),
      'return the cluster to a backup': () => this.#restoreCluster(),
    };
  }

  protected optionsOf(): readonly string[] {
    // Tombstones are removed during the test, so they cannot hide the deleted keys of an old copy.
    const store = ['--workload', 'lww-kv', '--mode', this.#mode, '--tombstone-grace-ms', '1000'];
    return [...store, '--cluster', this.cluster.formatMembers(this.members)];
  }

  protected found(): Promise<void> {
    return this.start(...this.members);
  }

  protected override async awaitReady(): Promise<void> {
    await super.awaitReady();
    const names = this.members.toSorted().join();
    for (const id of this.members)
      await this.awaitAnswer(
        id,
        '/members',
        ({ nodes, unreachable }) => nodes.toSorted().join() === names && unreachable.length === 0,
      );
  }

  protected async verifyNode(id: string, position: number): Promise<void> {
    const differences = async () => (await this.ledger.compare(this.cluster.url(id), position))?.slice(0, 10);
    await expect.poll(differences, { ...PATIENCE, interval: 1000, message: id }).toEqual([]);
  }

  protected async add(): Promise<void> {
    const via = this.pickUrl();
    const id = await this.planNode();
    this.members = [...this.members, id];
    this.launch(id);
    await this.awaitAnswer(id, '/health');
    await this.run('admin', 'add', id, '--via', via);
    await this.awaitReady();
  }

  protected async backUp(): Promise<void> {
    const id = this.prng.pick(this.members);
    this.#copies += 1;
    const path = this.pathOf(`backup-${this.#copies}`);
    await this.stop(id);
    cpSync(this.pathOf(id), path, { recursive: true });
    this.#backups.push({ path, id, members: this.members, position: this.verified });
    await this.start(id);
  }

  async #restoreNode(): Promise<void> {
    const isOfMember = ({ id }: Backup) => this.members.includes(id);
    if (!this.#backups.some(isOfMember)) await this.backUp();
    const { id, path } = this.prng.pick(this.#backups.filter(isOfMember));
    await this.awaitWrites();
    await this.retire(id);
    cpSync(path, this.pathOf(id), { recursive: true });
    await this.start(id);
  }

  async #restoreCluster(): Promise<void> {
    const backup = this.prng.pick(this.#backups);
    await this.destroy(this.members);
    await this.ledger.stop();
    this.ledger.rollBack(backup.position);
    // A later copy would bring back later changes, also of the members.
    this.#backups = this.#backups.slice(0, this.#backups.indexOf(backup) + 1);
    this.members = backup.members;
    cpSync(backup.path, this.pathOf(backup.id), { recursive: true });
    this.ledger.start();
    await this.start(...this.members);
  }
}
