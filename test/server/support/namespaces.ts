import { spawnSync } from 'node:child_process';

/**
 * Machines of a network, as network namespaces of Linux. Each has two interfaces: one for the other machines, whose
 * cables can be pulled, and one for this process, which always works.
 */
export class Namespaces {
  readonly #names: readonly string[];
  /** Distinguishes the networks of several processes. The names of interfaces have at most 15 characters. */
  readonly #tag = `ac${process.pid.toString(36)}`;
  readonly #subnet = `10.${100 + (process.pid % 100)}`;

  /** @throws Error when the system does not allow it */
  constructor(names: readonly string[]) {
    this.#names = names;
    try {
      for (const [purpose, kind] of [
        ['peers', 1],
        ['clients', 2],
      ] as const) {
        run('ip', 'link', 'add', this.#bridge(purpose), 'type', 'bridge');
        run('ip', 'link', 'set', this.#bridge(purpose), 'up');
        if (purpose === 'clients')
          run('ip', 'addr', 'add', `${this.#subnet}.${kind}.254/24`, 'dev', this.#bridge(purpose));
      }
      for (const name of names) this.#add(name);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Where other machines reach this one. */
  peerAddress(name: string): string {
    return `${this.#subnet}.1.${this.#number(name)}`;
  }

  /** Where this process reaches it. */
  clientAddress(name: string): string {
    return `${this.#subnet}.2.${this.#number(name)}`;
  }

  /** The beginning of a command line that runs a program there. */
  within(name: string): readonly string[] {
    return ['ip', 'netns', 'exec', this.#namespace(name)];
  }

  /** Cuts the link to the other machines. Their packets are dropped without an error. */
  cut(name: string): void {
    run('ip', 'link', 'set', this.#port(name, 'peers'), 'down');
  }

  /** These two no longer reach each other, but all others. */
  separate(one: string, other: string): void {
    for (const name of [one, other])
      run('bridge', 'link', 'set', 'dev', this.#port(name, 'peers'), 'isolated', 'on');
  }

  /** What this machine sends to the others takes long: its link carries only so many bits a second. */
  slow(name: string, rate: string): void {
    const limit = ['root', 'tbf', 'rate', rate, 'burst', '16kb', 'latency', '200ms'];
    run(...this.within(name), 'tc', 'qdisc', 'replace', 'dev', 'peers', ...limit);
  }

  /** Repairs everything. */
  heal(): void {
    for (const name of this.#names) {
      const port = this.#port(name, 'peers');
      run('ip', 'link', 'set', port, 'up');
      run('bridge', 'link', 'set', 'dev', port, 'isolated', 'off');
      // Fails if the link was not slow.
      const [command = '', ...rest] = [...this.within(name), 'tc', 'qdisc', 'del', 'dev', 'peers', 'root'];
      spawnSync(command, rest);
    }
  }

  close(): void {
    for (const name of this.#names) spawnSync('ip', ['netns', 'del', this.#namespace(name)]);
    for (const purpose of ['peers', 'clients']) spawnSync('ip', ['link', 'del', this.#bridge(purpose)]);
  }

  #add(name: string): void {
    const namespace = this.#namespace(name);
    run('ip', 'netns', 'add', namespace);
    run('ip', '-n', namespace, 'link', 'set', 'lo', 'up');
    for (const [purpose, address] of [
      ['peers', this.peerAddress(name)],
      ['clients', this.clientAddress(name)],
    ] as const) {
      const port = this.#port(name, purpose);
      run('ip', 'link', 'add', port, 'type', 'veth', 'peer', 'name', purpose, 'netns', namespace);
      run('ip', 'link', 'set', port, 'master', this.#bridge(purpose), 'up');
      run('ip', '-n', namespace, 'addr', 'add', `${address}/24`, 'dev', purpose);
      run('ip', '-n', namespace, 'link', 'set', purpose, 'up');
    }
  }

  #number(name: string): number {
    return this.#names.indexOf(name) + 1;
  }

  #namespace(name: string): string {
    return `${this.#tag}-${name}`;
  }

  #bridge(purpose: string): string {
    return `${this.#tag}-${purpose[0]}`;
  }

  #port(name: string, purpose: string): string {
    return `${this.#tag}-${purpose[0]}${this.#number(name)}`;
  }
}

/** Why this process cannot have network namespaces; null if it can. */
export function whyNoNamespaces(): string | null {
  try {
    new Namespaces(['test']).close();
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}

function run(...[command = '', ...args]: readonly string[]): void {
  const { status, stderr, error } = spawnSync(command, args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${[command, ...args].join(' ')}: ${error?.message ?? stderr.trim()}`);
}
