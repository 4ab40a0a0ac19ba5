// React with Testing Library, set up as a test runner with globals does. The argument `first` or `last` says when
// actorum/testing is imported. React's scheduler keeps the `setImmediate` that it finds.
import { JSDOM } from 'jsdom';
import { assign, fromPromise, setup } from 'xstate';
import { printVerdicts } from './verdicts.mjs';

const { window } = new JSDOM('<body></body>', { pretendToBeVisual: true });
const { document, FormData, requestAnimationFrame, cancelAnimationFrame } = window;
Object.assign(globalThis, { window, document, FormData, requestAnimationFrame, cancelAnimationFrame });
globalThis.IS_REACT_ACT_ENVIRONMENT = true;

if (process.argv[2] === 'first') await import('actorum/testing');
const { cleanup, fireEvent, render, screen } = await import('@testing-library/react');
const { userEvent } = await import('@testing-library/user-event');
const { createElement: h, Suspense, use, useActionState, useEffect, useState } = await import('react');
const { testModel } = await import('actorum/testing');

const saving = setup({ actors: { save: fromPromise(async () => {}) } }).createMachine({
  initial: 'idle',
  states: {
    idle: { on: { save: 'saving' } },
    saving: { invoke: { src: 'save', onDone: 'saved', onError: 'idle' } },
    saved: { after: { 2000: 'idle' }, on: { save: 'saving' } },
  },
});

function SaveButton({ save, hasBug }) {
  const [status, setStatus] = useState('idle');
  useEffect(() => {
    if (status === 'saving')
      save().then(
        () => setStatus('saved'),
        () => setStatus('idle'),
      );
    if (status !== 'saved') return;
    const timer = setTimeout(() => setStatus('idle'), 2000);
    return () => hasBug || clearTimeout(timer);
  }, [status]);
  return h('p', null, h('button', { onClick: () => setStatus('saving') }, 'save'), h('output', null, status));
}

const drawer = setup({}).createMachine({
  context: { opened: 0 },
  initial: 'closed',
  states: {
    closed: { on: { toggle: 'open' } },
    open: { entry: assign({ opened: ({ context }) => (context.opened + 1) % 3 }), on: { toggle: 'closed' } },
  },
});

/** It opens in the next frame, as a component with a CSS transition does. */
function Drawer({ hasBug }) {
  const [status, setStatus] = useState('closed');
  useEffect(() => {
    if (status !== 'mounted') return;
    const frame = globalThis.requestAnimationFrame(() => setStatus('open'));
    return () => globalThis.cancelAnimationFrame(frame);
  }, [status]);
  const onClick = () => setStatus(status === 'closed' || hasBug ? 'mounted' : 'closed');
  return h('p', null, h('button', { onClick }, 'toggle'), h('output', null, status));
}

const loading = setup({ actors: { load: fromPromise(async () => {}) } }).createMachine({
  initial: 'idle',
  states: {
    idle: { on: { load: 'loading' } },
    loading: { invoke: { src: 'load', onDone: 'loaded', onError: 'failed' } },
    loaded: {},
    failed: {},
  },
});
const toStatus = (request, hasBug) =>
  request.then(
    () => 'loaded',
    () => (hasBug ? 'loaded' : 'failed'),
  );

/** React keeps every later action pending while one of an earlier path is. */
function ActionForm({ load, hasBug }) {
  const [status, action, isPending] = useActionState(() => toStatus(load(), hasBug), 'idle');
  const button = h('button', { disabled: isPending || status !== 'idle' }, 'load');
  return h('form', { action }, button, h('output', null, isPending ? 'loading' : status));
}

const Result = ({ request }) => h('output', null, use(request));

/** React delays the content of a boundary after its fallback. */
function LazyPanel({ load, hasBug }) {
  const [request, setRequest] = useState(null);
  const button = h('button', { onClick: () => request ?? setRequest(toStatus(load(), hasBug)) }, 'load');
  const fallback = h('output', null, 'loading');
  return h(
    'p',
    null,
    button,
    request ? h(Suspense, { fallback }, h(Result, { request })) : h('output', null, 'idle'),
  );
}

const harness = {
  send: (_view, { type }) => fireEvent.click(screen.getByText(type)),
  read: () => document.querySelector('output').textContent,
  stop: cleanup,
  maxSteps: 100,
};
const testButton = (hasBug, options) =>
  testModel({
    machine: saving,
    start: ({ stubs }) => render(h(SaveButton, { save: stubs.save, hasBug })),
    ...harness,
    ...options,
  });

const testLoading = (Component) => (hasBug) =>
  testModel({
    machine: loading,
    start: ({ stubs }) => render(h(Component, { load: stubs.load, hasBug })),
    ...harness,
    // Testing Library's events run in a synchronous `act`, in which React does not resume a component that suspends.
    send: () => screen.getByText('load').click(),
  });

await printVerdicts({
  action: testLoading(ActionForm),
  Suspense: testLoading(LazyPanel),
  fireEvent: testButton,
  'user-event': (hasBug) =>
    testButton(hasBug, {
      send: (_view, { type }) => userEvent.click(screen.getByText(type)),
      read: async () => (await screen.findByText(/idle|saving|saved/)).textContent,
    }),
  frame: (hasBug) => testModel({ machine: drawer, start: () => render(h(Drawer, { hasBug })), ...harness }),
});

// React must still render by itself.
globalThis.IS_REACT_ACT_ENVIRONMENT = false;
const { createRoot } = await import('react-dom/client');
await new Promise((resolve) => createRoot(document.createElement('div')).render(h('p', { ref: resolve })));
