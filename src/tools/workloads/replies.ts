import { truncated } from '../../core/util/format.ts';

export type ReplyBody = { readonly type: string; readonly [field: string]: unknown };

/** The allowed forms of a reply, by the type of its request, or `*` for all other types. An empty list allows any reply. */
export type ReplyShapes = { readonly [request: string]: readonly Shape[] };

export type Shape = {
  readonly type: string;
  /** All fields besides `type`, `msg_id` and `in_reply_to`. They are required, and no others are allowed. */
  readonly fields: { readonly [field: string]: FieldRule };
  /** Checks the whole reply of this node. Returns the problem, if there is one. */
  readonly rule?: (reply: ReplyBody, node: string) => string | undefined;
};

/** Checks the value of a field. If the value is wrong, returns which values are allowed. */
export type FieldRule = (value: unknown) => string | undefined;

export const anything: FieldRule = () => undefined;
/** A log index, or a count. */
export const index: FieldRule = (value) =>
  Number.isSafeInteger(value) && (value as number) >= 0 ? undefined : 'a non-negative integer';
export const integer: FieldRule = (value) =>
  Number.isSafeInteger(value) ? undefined : 'an integer below 2^53';
/** Maelstrom takes null for an empty list, which is how Go writes one. */
export const listRule: FieldRule = (value) => (value === null || Array.isArray(value) ? undefined : 'a list');
const names: FieldRule = (value) =>
  Array.isArray(value) && value.every((name) => typeof name === 'string') ? undefined : 'a list of names';

const MEMBERSHIP = { voters: names, outgoing: names, learners: names };
const MEMBERS = { ...MEMBERSHIP, leader: anything, index, match: anything };

/** The replies that all workloads have in common, and those to operators. */
const COMMON: ReplyShapes = {
  init: [{ type: 'init_ok', fields: {} }],
  echo: [{ type: 'echo_ok', fields: { echo: anything } }],
  topology: [{ type: 'topology_ok', fields: {} }],
  inject: [{ type: 'inject_ok', fields: {} }],
  members: [
    { type: 'members_ok', fields: MEMBERS },
    { type: 'members_ok', fields: { ...MEMBERS, recovering: names } },
  ],
  change_members: [{ type: 'change_members_ok', fields: { ...MEMBERSHIP, index } }],
  transfer_leadership: [{ type: 'transfer_leadership_ok', fields: {} }],
};

/**
 * Checks a reply as strictly as Maelstrom: it must have all fields of its type, and no others. An error and `init_ok`
 * may have any fields.
 *
 * @param request the type of the request to which it replies
 * @param node the node that sent the reply
 * @returns what is wrong, in one sentence without the node's name; undefined if nothing is
 */
export function replyProblem(
  shapes: ReplyShapes,
  request: string,
  reply: ReplyBody,
  node: string,
): string | undefined {
  if (reply.type === 'error') return undefined;
  const allowed = Object.hasOwn(shapes, request) ? shapes[request] : (shapes['*'] ?? COMMON[request]);
  if (allowed?.length === 0) return undefined;
  const [first] = allowed ?? [];
  if (allowed === undefined || first === undefined) throw new Error(`no reply is known for ${request}`);
  if (reply.type !== first.type) {
    return `replied to ${request} with type "${truncated(reply.type)}" instead of "${first.type}" or "error"`;
  }
  if (request === 'init') return undefined;
  const problems = allowed.map((shape) => problemsOf(reply, shape, node));
  // If several forms are allowed, the reply was most likely meant to have the closest one.
  const [closest = []] = problems.sort((a, b) => a.length - b.length);
  const [problem] = closest;
  if (problem === undefined) return undefined;
  return `replied to ${request} ${problem}: ${truncated(JSON.stringify(reply))}`;
}

function problemsOf(reply: ReplyBody, { type, fields, rule }: Shape, node: string): string[] {
  const problems: string[] = [];
  for (const [field, check] of Object.entries(fields)) {
    if (!Object.hasOwn(reply, field)) problems.push(`without the field "${field}"`);
    else {
      const allowed = check(reply[field]);
      if (allowed !== undefined) problems.push(`with a field "${field}" that is not ${allowed}`);
    }
  }
  if (Object.hasOwn(reply, 'msg_id') && !Number.isInteger(reply.msg_id))
    problems.push('with a field "msg_id" that is not an integer');
  for (const field in reply) {
    if (field === 'type' || field === 'in_reply_to' || field === 'msg_id') continue;
    if (!Object.hasOwn(fields, field))
      problems.push(`with the field "${truncated(field)}", which ${type} does not have`);
  }
  const whole = problems.length === 0 ? rule?.(reply, node) : undefined;
  return whole === undefined ? problems : [whole];
}
