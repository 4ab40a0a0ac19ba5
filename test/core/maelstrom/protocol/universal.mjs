import { protocol } from 'actorum/testing';
import { createMachine, enqueueActions } from 'xstate';

/** Serves every workload from one value in the service lin-kv. With BUG=1, it acknowledges changes without storing them. */
const { WORKLOAD: workload, BUG: isBuggy } = process.env;

const append = (state, key, value) => {
  state[key] = [...(state[key] ?? []), value];
  return state[key].length - 1;
};

/** Each changes the state in place, and returns the fields of its reply. */
const OPERATIONS = {
  echo: (_, { echo }) => ({ echo: isBuggy ? '' : echo }),
  generate: (state) => ({ id: append(state, 'all', 0) }),
  broadcast: (state, { message }) => void append(state, 'all', message),
  add: (state, { element, delta }) => void append(state, 'all', element ?? delta),
  read({ all = [], ...values }, { key }) {
    if (workload === 'lin-kv') return key in values ? { value: values[key] } : { type: 'error', code: 20 };
    if (workload === 'broadcast') return { messages: all };
    return { value: workload === 'g-set' ? all : all.reduce((sum, delta) => sum + delta, 0) };
  },
  write: (state, { key, value }) => void Object.assign(state, { [key]: value }),
  cas: (state, { key, from, to }) =>
    state[key] === from ? OPERATIONS.write(state, { key, value: to }) : { type: 'error', code: 22 },
  txn: (state, { txn }) => ({
    txn: txn.map(([f, key, value]) => {
      if (f === 'append') append(state, key, value);
      if (f === 'w') state[key] = value;
      return [f, key, f === 'r' ? (state[key] ?? null) : value];
    }),
  }),
  send: (state, { key, msg }) => ({ offset: append(state, key, msg) }),
  poll: (state, { offsets }) => ({
    msgs: Object.fromEntries(
      Object.entries(offsets).map(([key, from]) => [key, [...(state[key] ?? []).entries()].slice(from)]),
    ),
  }),
  commit_offsets() {},
  list_committed_offsets: () => ({ offsets: {} }),
};

const handle = enqueueActions(({ context: { open, nextId, topology }, event, enqueue }) => {
  const { [event.in_reply_to]: job, ...others } = open;
  const ask = (body, next) => {
    enqueue.assign({ open: { ...others, [nextId]: next }, nextId: nextId + 1 });
    enqueue.emit({ type: 'send', dest: 'lin-kv', body: { ...body, key: 'state', msg_id: nextId } });
  };
  const answer = ({ src, type, msg_id }, fields) =>
    enqueue.emit({ type: 'send', dest: src, body: { type: `${type}_ok`, ...fields, in_reply_to: msg_id } });
  if (event.type === 'topology') {
    enqueue.assign({ topology: event.topology });
    return answer(event);
  }
  if (workload === 'broadcast' && topology.n1.length !== 1) throw new Error('the topology is not a line');
  if (event.src !== 'lin-kv') return ask({ type: 'read' }, { request: event });
  const { request, fields } = job;
  if (event.type === 'cas_ok') return answer(request, fields);
  if (event.code === 22) return ask({ type: 'read' }, { request });
  const from = event.value ?? {};
  const state = { ...from };
  const next = { request, fields: OPERATIONS[request.type](state, request) };
  ask({ type: 'cas', from, to: isBuggy ? from : state, create_if_not_exists: true }, next);
});

export default protocol({
  node: createMachine({
    id: 'universal',
    context: { open: {}, nextId: 1, topology: null },
    on: { topology: { actions: handle }, '*': { actions: handle } },
  }),
  workload,
});
