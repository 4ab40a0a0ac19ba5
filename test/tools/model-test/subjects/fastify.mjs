// A Fastify server that holds a seat for ten minutes, and takes the payment for it.
import { testModel } from 'actorum/testing';
import Fastify from 'fastify';
import { fromPromise, setup } from 'xstate';
import { printVerdicts } from './verdicts.mjs';

const machine = setup({ actors: { charge: fromPromise(async () => {}) } }).createMachine({
  initial: 'open',
  states: {
    open: { on: { hold: 'held' } },
    held: { after: { 600000: 'open' }, on: { buy: 'paying' } },
    paying: { invoke: { src: 'charge', onDone: 'sold', onError: 'open' } },
    sold: {},
  },
});

/** @param shop its `seat` is replaced for each path */
function createServer(shop, hasBug) {
  return Fastify({ forceCloseConnections: true })
    .get('/status', async () => {
      await new Promise(setImmediate);
      return shop.seat.status;
    })
    .post('/hold', async () => {
      const { seat } = shop;
      if (seat.status !== 'open') return 'taken';
      seat.timer = setTimeout(() => (seat.status = 'open'), 600_000);
      seat.status = 'held';
      return seat.status;
    })
    .post('/buy', async () => {
      const { seat } = shop;
      if (seat.status !== 'held') return 'not held';
      if (!hasBug) clearTimeout(seat.timer);
      seat.status = 'paying';
      seat.status = await seat.charge().then(
        () => 'sold',
        () => 'open',
      );
      return seat.status;
    });
}

const INJECT = {
  open: (server) => server.ready(),
  send: (server, { type }) => server.inject({ method: 'POST', url: `/${type}` }),
  read: async (server) => (await server.inject('/status')).body,
};
const LOOPBACK = {
  open: (server) => server.listen({ host: '127.0.0.1', port: 0 }),
  send: async (server, { type }) =>
    (await fetch(`${server.listeningOrigin}/${type}`, { method: 'POST' })).text(),
  read: async (server) => (await fetch(`${server.listeningOrigin}/status`)).text(),
};

async function test({ open, send, read }, isShared, hasBug) {
  const shop = {};
  let server;
  try {
    return await testModel({
      machine,
      async start({ stubs }) {
        shop.seat = { status: 'open', charge: stubs.charge };
        if (isShared && server) return server;
        server = createServer(shop, hasBug);
        await open(server);
        return server;
      },
      send,
      read,
      stop: () => isShared || server.close(),
      maxSteps: 100,
    });
  } finally {
    await server.close();
  }
}

await printVerdicts({
  'inject, a server for each path': (hasBug) => test(INJECT, false, hasBug),
  'inject, one server': (hasBug) => test(INJECT, true, hasBug),
  'loopback, a server for each path': (hasBug) => test(LOOPBACK, false, hasBug),
  'loopback, one server': (hasBug) => test(LOOPBACK, true, hasBug),
});
