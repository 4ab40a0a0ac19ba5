import type { AnyStateMachine } from 'xstate';
import { sameJson } from '../../machines/json.ts';
import type { DeclareOperation } from '../../machines/operations.ts';
import type { Membership } from '../../machines/raft/types.ts';
import { UsageError } from '../kit/usage.ts';
import { MachineType } from './machine-type.ts';

/** The part of the replicated state that says who runs which machines. */
type Declared = {
  /** The versions that each node has of each machine. */
  readonly nodes: { readonly [node: string]: { readonly [type: string]: readonly string[] } };
  /** The digest of each version, as the first node has declared it. */
  readonly digests: { readonly [typeAndVersion: string]: string };
  /** The voters in the first declaration. They count on a node that has joined, until its log names the members. */
  readonly founders?: readonly string[];
  /** The cluster had no data before its first declaration, so it was founded with machines. */
  readonly isFromStart?: boolean;
  /** The index at which a version last replaced an earlier one. */
  readonly upgradedAt?: number;
  /** The version that the cluster runs. */
  readonly active: { readonly [type: string]: string };
};

/** This node cannot apply the log, because it lacks a machine or has another one under the same name. */
export class MachineMismatch extends Error {
  override readonly name = 'MachineMismatch';
}

/**
 * Which version of each machine the cluster runs. The log decides that, so all nodes change at the same entry: as soon as
 * all members have declared a later version.
 */
export class MachineVersions {
  readonly #types: ReadonlyMap<string, MachineType>;
  #declared: Declared = { nodes: {}, digests: {}, active: {} };
  #hasChanged = false;
  #hasUpgraded = false;

  constructor(types: ReadonlyMap<string, MachineType>) {
    this.#types = types;
  }

  /** The machine in the version that the cluster runs; null before all members have declared it. */
  of(name: string): MachineType | null {
    const version = own(this.#declared.active, name);
    const type = this.find(name);
    if (version === undefined || type !== null) return type;
    throw new MachineMismatch(
      `the cluster runs ${titleOf(name, version)}, which this node does not have: export it in a file of --actors, beside later versions`,
    );
  }

  /** The same, and null, too, if this node does not have it. */
  find(name: string): MachineType | null {
    const version = own(this.#declared.active, name);
    return version === undefined ? null : (this.#types.get(name)?.inVersion(version) ?? null);
  }

  /** What this node has to declare; null if the cluster knows it. */
  declarationOf(node: string): DeclareOperation | null {
    if (this.#types.size === 0) return null;
    const machines = Object.fromEntries([...this.#types].map(([name, type]) => [name, type.versions]));
    const known = own(this.#declared.nodes, node) ?? {};
    const mine = Object.fromEntries(
      [...this.#types].map(([name, type]) => [name, Object.keys(type.versions)]),
    );
    return sameJson(known, mine) ? null : { type: 'declare', node, machines };
  }

  /** @param isEmpty whether the cluster has no keys and no actors */
  declare({ node, machines, voters = [] }: DeclareOperation, membership: Membership, isEmpty = false): void {
    const { nodes, digests, founders = [], isFromStart = isEmpty } = this.#declared;
    const versions = Object.entries(machines).map(([name, some]) => [name, Object.keys(some)] as const);
    const all = Object.entries(machines).flatMap(([name, some]) =>
      Object.entries(some).map(([version, digest]) => [titleOf(name, version), digest] as const),
    );
    this.#declared = {
      ...this.#declared,
      nodes: { ...nodes, [node]: Object.fromEntries(versions) },
      digests: { ...Object.fromEntries(all), ...digests },
      founders: founders.length === 0 ? voters : founders,
      isFromStart,
    };
    this.#hasChanged = true;
    this.#compare();
    this.follow(membership);
  }

  /** Runs machines, and later versions of them, as soon as all members have them. */
  follow({ voters, outgoing, learners }: Membership): void {
    const { nodes, active, founders = [], isFromStart } = this.#declared;
    const members = voters.length === 0 ? founders : [...voters, ...outgoing, ...learners];
    // A new cluster does not wait for members that have never run, as long as they are a minority.
    const heard = members.filter((member) => Object.hasOwn(nodes, member));
    const deciding = voters.length === 0 ? founders : voters;
    const isEnough =
      isFromStart && 2 * deciding.filter((voter) => heard.includes(voter)).length > deciding.length;
    const names = new Set(Object.values(nodes).flatMap((types) => Object.keys(types)));
    for (const name of names) {
      const version = own(active, name);
      const needed = version === undefined && isEnough ? heard : members;
      const [first = [], ...others] = needed.map((member) => own(own(nodes, member) ?? {}, name) ?? []);
      const common = first.filter((one) => others.every((some) => some.includes(one)));
      const next = latest(version === undefined ? common : [version, ...common]);
      if (next === undefined || next === version) continue;
      this.#declared = { ...this.#declared, active: { ...this.#declared.active, [name]: next } };
      this.#hasUpgraded ||= version !== undefined;
      this.#hasChanged = true;
    }
  }

  /** The entries up to this index may need an earlier version of a machine; 0 if there was no upgrade. */
  get upgradedAt(): number {
    return this.#declared.upgradedAt ?? 0;
  }

  /** Whether the entry at this index, which was just applied, has begun a later version. */
  takeUpgrade(index: number): boolean {
    if (!this.#hasUpgraded) return false;
    this.#hasUpgraded = false;
    this.#declared = { ...this.#declared, upgradedAt: index };
    return true;
  }

  takeChanges(): Declared | null {
    if (!this.#hasChanged) return null;
    this.#hasChanged = false;
    return this.#declared;
  }

  restore(declared: Declared): void {
    this.#declared = declared;
    this.#compare();
  }

  /** @throws MachineMismatch when this node lacks a machine of the cluster, or has another one under its name */
  #compare(): void {
    for (const name of Object.keys(this.#declared.active)) this.of(name);
    for (const [name, type] of this.#types) {
      for (const [version, digest] of Object.entries(type.versions)) {
        const known = this.#declared.digests[titleOf(name, version)];
        if (known === undefined || known === digest) continue;
        throw new MachineMismatch(
          `${titleOf(name, version)} differs from the one that the cluster runs: give the changed machine a later "version", and export the old one, too; while you develop, delete the data directory`,
        );
      }
    }
  }
}

/** A field, if the object itself has it. Names come from users, and `constructor` may be one. */
function own<T>(object: { readonly [name: string]: T }, name: string): T | undefined {
  return Object.hasOwn(object, name) ? object[name] : undefined;
}

function titleOf(name: string, version: string): string {
  return version === '' ? name : `${name} version ${version}`;
}

/** The latest version: `10` is later than `9`, and any version later than none. Undefined for an empty list. */
function latest(versions: readonly string[]): string | undefined {
  const [first, ...others] = versions;
  return others.reduce((one, other) => (one === undefined || isLater(other, one) ? other : one), first);
}

/** Whether a version is later than another one. */
export function isLater(one: string, other: string): boolean {
  const [a, b] = [one.split(/[^\da-z]+/i), other.split(/[^\da-z]+/i)];
  for (let i = 0; i < Math.max(a.length, b.length); i += 1) {
    const [x = '', y = ''] = [a[i], b[i]];
    if (x === y) continue;
    const [m, n] = [Number(x || -1), Number(y || -1)];
    return Number.isNaN(m) || Number.isNaN(n) ? x > y : m > n;
  }
  return false;
}

type Named = { readonly name: string; readonly machine: AnyStateMachine };

/**
 * The types of actors that a cluster runs, by their names.
 * @throws UsageError when a machine cannot be replicated, or two have the same name
 */
export function typesOf(machines: readonly Named[]): ReadonlyMap<string, MachineType> {
  const types = new Map<string, MachineType>();
  const byVersion = machines.toSorted((a, b) => (isLater(versionOf(a), versionOf(b)) ? 1 : -1));
  for (const { name, machine } of byVersion) {
    if (!/^[\w.-]+$/.test(name)) {
      const rule = 'the id of a machine may have letters, digits, dots, dashes and underscores';
      throw new UsageError(`the machine "${name}" cannot be a type of actors`, rule);
    }
    const earlier = types.get(name);
    if (earlier?.inVersion(machine.version ?? '') != null) {
      const advice = 'give each its own id, or its own "version" if they are versions of the same';
      throw new UsageError(`there are two machines "${name}"`, advice);
    }
    types.set(name, new MachineType(name, machine, earlier === undefined ? [] : [earlier]));
  }
  return types;
}

function versionOf({ machine }: Named): string {
  return machine.version ?? '';
}
