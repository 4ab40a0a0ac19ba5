import type { ModelMessage, ToolCallPart } from 'ai';

/** Returns the first tool call that has no result yet. */
export function findOpenCall(messages: readonly ModelMessage[]): ToolCallPart | undefined {
  const latest = messages.slice(messages.findLastIndex(({ role }) => role !== 'tool'));
  const parts = latest.flatMap(({ content }) => (typeof content === 'string' ? [] : [...content]));
  const answered = parts.filter((part) => part.type === 'tool-result').map((part) => part.toolCallId);
  return parts
    .filter((part) => part.type === 'tool-call')
    .find((call) => !answered.includes(call.toolCallId));
}
