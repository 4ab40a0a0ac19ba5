import { connect } from 'actorum/client';
import type { ModelMessage } from 'ai';
// Only the type: the machine and the SDK stay on the node.
import type { agent } from './agent.ts';
import { findOpenCall } from './tool-calls.ts';

const byId = <T extends HTMLElement = HTMLButtonElement>(id: string) => document.getElementById(id) as T;
const draft = byId('draft');
const problem = byId('problem');
const form = byId<HTMLFormElement>('form');
const showForm = () => form.scrollIntoView({ block: 'nearest' });

const query = new URLSearchParams(location.search);
// With `replay`, a page that loads in the middle of an answer also gets its beginning.
const ref = await connect(`http://127.0.0.1:${Number(query.get('port') || 7070)}`)
  .actor<typeof agent>('agent', query.get('chat') || 'ours')
  .ref({ replay: true, deadlineMs: 60_000 })
  .catch((error) => {
    problem.textContent = error.message;
    throw error;
  });

let attemptId: string | undefined;
ref.on('token', ({ text }, mark) => {
  const isFormVisible = form.getBoundingClientRect().top < innerHeight;
  // After a retry or a crash, the model starts again.
  if (mark?.attemptId !== attemptId) draft.textContent = mark?.position === 0 ? '' : '… ';
  attemptId = mark?.attemptId;
  draft.append(text);
  // Keep the stop button in view, unless the reader has scrolled up.
  if (isFormVisible) showForm();
});
ref.subscribe(render);
ref.onRefused(({ event, error }) => {
  problem.textContent = error.message;
  if (event.type === 'ASK') byId<HTMLInputElement>('text').value ||= event.text;
  showForm();
});
ref.connection.subscribe(({ status }) => {
  byId('connection').textContent = status;
});
render();

form.onsubmit = async (event) => {
  event.preventDefault();
  const text = byId<HTMLInputElement>('text').value;
  const file = byId<HTMLInputElement>('image').files?.[0];
  form.reset();
  const image = file && { data: new Uint8Array(await file.arrayBuffer()), mediaType: file.type };
  ref.send({ type: 'ASK', text, image });
};
byId('stop').onclick = () => ref.send({ type: 'STOP' });

function render(): void {
  const snapshot = ref.getSnapshot();
  const { messages } = snapshot.context;
  const isAnswering = snapshot.matches('answering');
  // The conversation only grows.
  const list = byId('messages');
  list.append(...messages.slice(list.children.length).map(renderMessage));
  if (!isAnswering) draft.textContent = '';
  problem.textContent = snapshot.context.problem;
  byId('stop').hidden = !isAnswering;
  byId('send').hidden = isAnswering;
  byId('send').disabled = !snapshot.matches('idle');
  byId('approval').hidden = !snapshot.matches('approving');
  showForm();

  const call = findOpenCall(messages);
  if (call === undefined) return;
  byId('call').textContent = `Run ${call.toolName} with ${JSON.stringify(call.input)}?`;
  byId('approve').onclick = () => ref.send({ type: 'APPROVE', toolCallId: call.toolCallId });
  byId('deny').onclick = () => ref.send({ type: 'DENY', toolCallId: call.toolCallId });
}

function renderMessage({ role, content }: ModelMessage): HTMLElement {
  const element = document.createElement('p');
  element.className = role;
  for (const part of typeof content === 'string' ? [{ type: 'text', text: content } as const] : content) {
    if (part.type === 'text') element.append(part.text);
    if (part.type === 'tool-result')
      element.append(`${part.toolName}: ${'value' in part.output ? part.output.value : 'denied'}`);
    if (part.type === 'file' && part.data instanceof Uint8Array) {
      const src = URL.createObjectURL(new Blob([part.data.slice()], { type: part.mediaType }));
      element.append(Object.assign(new Image(), { src, alt: 'The attached image' }));
    }
  }
  return element;
}
