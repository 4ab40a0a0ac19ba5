import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { freePorts } from '../../test/support/ports.ts';
import { startNginx, waitUntilReady } from './application.ts';
import { eventually, type Recipe, type Workspace } from './workspace.ts';

const IDS = ['n1', 'n2', 'n3'];
const STORES = { conflict: ['--workload=lww-kv', '--mode=vv'], raft: [] };
/** Replication must take longer than a visitor's next request, or the cookie would make no difference. */
const DELAY_MS = 30;
const VISITORS = 8;

/** Relays the connections between the nodes, with a delay. */
class PeerLinks {
  #isolated: string | null = null;
  readonly #sockets = new Set<Socket>();

  /** Cuts one node off from its peers; null heals the partition. */
  isolate(id: string | null): void {
    this.#isolated = id;
    for (const socket of this.#sockets) socket.destroy();
    this.#sockets.clear();
  }

  open(workspace: Workspace, id: string, port: number, target: number): void {
    const server = createServer({ noDelay: true }, (caller) => {
      const callee = connect({ port: target, host: '127.0.0.1', noDelay: true });
      const relay = (from: Socket, to: Socket) => {
        this.#sockets.add(from);
        from.on('error', () => {}).on('close', () => to.destroy());
        from.on('data', (data) => {
          // The handshake names the caller.
          if (id === this.#isolated || data.includes(`"from":"${this.#isolated}"`)) from.destroy();
          else setTimeout(() => to.write(data), DELAY_MS);
        });
      };
      relay(caller, callee);
      relay(callee, caller);
    }).listen(port, '127.0.0.1');
    workspace.defer(() => server.close());
  }
}

/** A browser with a cookie, which repeats a request after an error. */
class Visitor {
  cookie = '';
  readonly #url: string;

  constructor(url: string) {
    this.#url = url;
  }

  /** @param until delays the response on its way to the browser */
  async askOnce(method: string, item = '', until?: () => Promise<unknown>): Promise<string[]> {
    const response = await fetch(`${this.#url}/${item}`, { method, headers: { cookie: this.cookie } });
    const text = await response.text();
    assert.equal(response.status, 200, text);
    await until?.();
    this.cookie = response.headers.get('set-cookie')?.split(';')[0] ?? this.cookie;
    return JSON.parse(text);
  }

  ask(method: string, item = ''): Promise<string[]> {
    return eventually(() => this.askOnce(method, item));
  }
}

async function startShop(workspace: Workspace, store: keyof typeof STORES) {
  const [http, relays, peers] = [await freePorts(5), await freePorts(3), await freePorts(3)];
  const documented = ['7081', '7082', '7083', '7080', '3000'];
  const read = (name: string) =>
    readFileSync(`examples/shop/${name}`, 'utf8').replace(/708\d|3000/g, (port) =>
      String(http[documented.indexOf(port)]),
    );
  const links = new PeerLinks();
  const cluster = IDS.map((id, i) => `${id}=127.0.0.1:${relays[i]}`).join();
  const nodes = IDS.map((id, i) => {
    links.open(workspace, id, relays[i]!, peers[i]!);
    const own = `--insecure --id=${id} --data-dir=${store}/${id} --http=127.0.0.1:${http[i]} --listen=127.0.0.1:${peers[i]}`;
    const start = () =>
      workspace.start('actorum', ['serve', `--cluster=${cluster}`, ...own.split(' '), ...STORES[store]]);
    return { id, url: `http://127.0.0.1:${http[i]}`, start, program: start() };
  });
  for (const { program, url } of nodes) await waitUntilReady(program, url);
  startNginx(workspace, read('nginx.conf'));
  workspace.write('cart.mjs', read('cart.mjs'));
  workspace.start('node', [workspace.write('shop.mjs', read('shop.mjs')), store]);
  /** The leader, if the store has one. */
  const findVictim = async () => {
    const { leader } = (await (await fetch(`${nodes[0]!.url}/health`)).json()) as { leader?: string };
    return nodes.find(({ id }) => id === leader) ?? nodes[2]!;
  };
  return {
    links,
    nodes,
    findVictim,
    visit: (user: string) => new Visitor(`http://127.0.0.1:${http[4]}/${user}`),
  };
}

type Shop = Awaited<ReturnType<typeof startShop>>;

/** Lets new visitors add and remove items at once. The first one causes the fault halfway. */
async function goShopping({ visit }: Shop, name: string, fault = () => {}): Promise<void> {
  const shopOnce = async (_: unknown, number: number) => {
    const visitor = visit(`${name}-${number}`);
    await visitor.ask('PUT', 'milk');
    assert.deepEqual(await visitor.ask('GET'), ['milk']);
    if (number === 0) fault();
    assert.deepEqual(await visitor.ask('PUT', 'tea'), ['milk', 'tea']);
    assert.deepEqual(await visitor.ask('DELETE', 'milk'), ['tea']);
    for (const _node of IDS) assert.deepEqual(await visitor.ask('GET'), ['tea']);
  };
  await Promise.all(Array.from({ length: VISITORS }, shopOnce));
}

async function checkParallelRequests({ visit }: Shop): Promise<void> {
  for (let number = 0; number < 20; number += 1) {
    const visitor = visit(`parallel-${number}`);
    await visitor.askOnce('GET', '', () => visitor.askOnce('PUT', 'milk'));
    assert.deepEqual(await visitor.askOnce('GET'), ['milk']);
    await Promise.all(['jam', 'tea'].map((item) => visitor.askOnce('PUT', item)));
    await eventually(async () => assert.deepEqual(await visitor.askOnce('GET'), ['jam', 'milk', 'tea']));
  }
}

async function checkRemoval({ visit, links, nodes }: Shop): Promise<void> {
  const awaitSiblings = async (count: number) => {
    for (const { url } of nodes)
      await eventually(async () => {
        const { values } = (await (await fetch(`${url}/kv/carts%2Fann`)).json()) as { values: unknown[] };
        assert.equal(values.length, count);
      });
  };
  const [phone, laptop] = [visit('ann'), visit('ann')];
  await phone.ask('PUT', 'milk');
  await awaitSiblings(1);
  links.isolate('n3');
  // A write on each side ties one device to it.
  for (const [i, device] of [phone, laptop].entries()) {
    const { headers } = await fetch(`${nodes[i + 1]!.url}/kv/side`, { method: 'PUT', body: '1' });
    device.cookie = `seen=${headers.get('actorum-session')}`;
  }
  assert.deepEqual(await phone.ask('DELETE', 'milk'), []);
  assert.deepEqual(await laptop.ask('PUT', 'tea'), ['milk', 'tea']);
  links.isolate(null);
  await awaitSiblings(2);
  assert.deepEqual(await laptop.ask('GET'), ['tea']);
}

/** The application of examples/shop, on both stores. */
export const shop: Recipe = {
  needs: { nginx: "Debian's nginx" },
  async run(workspace) {
    for (const store of ['conflict', 'raft'] as const) {
      const running = await startShop(workspace, store);
      const { links, nodes, findVictim, visit } = running;
      const check = (claim: string, run: () => unknown) => workspace.check(`${store}: ${claim}`, run);
      await check('visitors read their writes behind round robin', () => goShopping(running, 'calm'));
      await check('the cookie survives parallel requests', () => checkParallelRequests(running));
      await check('a wrong cookie is ignored, and the next write replaces it', async () => {
        for (const [number, token] of ['%%%', '999999999', 'n1@other:5:other.signature~'].entries()) {
          const visitor = visit(`bob-${number}`);
          visitor.cookie = `seen=${token}`;
          assert.deepEqual(await visitor.askOnce('GET'), []);
          assert.deepEqual(await visitor.askOnce('PUT', 'milk'), ['milk']);
          assert.notEqual(visitor.cookie, `seen=${token}`);
        }
      });
      await check('visitors read their writes during a partition', async () => {
        const { id } = await findVictim();
        await goShopping(running, 'partition', () => links.isolate(id));
        links.isolate(null);
      });
      if (store === 'conflict')
        await check('an item that one side of a partition removes stays removed', () =>
          checkRemoval(running),
        );
      await check('visitors read their writes across kill -9', async () => {
        const victim = await findVictim();
        const outage = async () => {
          await new Promise((resolve) => victim.program.once('close', resolve));
          await goShopping(running, 'down');
          // Some earlier visitors may need a write that only this node has.
          victim.program = victim.start();
        };
        await Promise.all([outage(), goShopping(running, 'kill', victim.program.stop)]);
      });
      for (const { program } of nodes) program.stop();
    }
  },
};
