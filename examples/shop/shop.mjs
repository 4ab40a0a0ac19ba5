// The server has one client, and creates a session for each request. Its argument is `raft` or `conflict`.
import { createServer } from 'node:http';
import { connect } from 'actorum/client';
import { add, combine, listItems, remove } from './cart.mjs';

const cluster = connect('http://127.0.0.1:7080');

const carts = {
  raft: {
    read: async (session, key) => (await session.get(key)).value ?? combine([]),
    change: (session, key, edit) => session.update(key, (cart = combine([])) => edit(cart)),
  },
  conflict: {
    read: async (session, key) => combine((await session.siblings(key)).values),
    change: (session, key, edit) => session.merge(key, (siblings) => edit(combine(siblings))),
  },
}[process.argv[2]];

async function handle(session, { method, url }, response) {
  const [, user, item] = url.split('/'); // a real shop takes the user from its login
  const edit = item && { PUT: add, DELETE: remove }[method];
  if (!edit) return carts.read(session, `carts/${user}`);
  const { value } = await carts.change(session, `carts/${user}`, (cart) => edit(cart, item));
  response.setHeader('set-cookie', `seen=${session.token}; Path=/; HttpOnly; SameSite=Lax`);
  return value;
}

createServer(async (request, response) => {
  const session = cluster.session(/(?:^|; )seen=([^;]*)/.exec(request.headers.cookie ?? '')?.[1]);
  try {
    const cart = await handle(session, request, response).catch((error) => {
      if (error.status !== 410) throw error;
      return handle(session, request, response); // the token was refused, and the session has started again
    });
    response.end(JSON.stringify(listItems(cart)));
  } catch (error) {
    process.stderr.write(`${error.message}\n`);
    response.writeHead(503).end('Please try again.');
  }
}).listen(3000, '127.0.0.1');
