import { parseJson } from '../../../machines/util/parse-json.ts';
import { isFields } from '../wire/values.ts';
import { TRACE_FORMAT, TRACE_VERSION, type TraceHeader, type TraceRecord } from './format.ts';

/** An error in a line, as one sentence without its subject. */
export type TraceProblem = { readonly problem: string };

/** Parses the first line of a trace. */
export function parseHeader(line: string): TraceHeader | TraceProblem {
  const value = parseJson(line);
  if (!isFields(value) || value.format !== TRACE_FORMAT) {
    return { problem: `is not a trace: its first line has no "format":"${TRACE_FORMAT}"` };
  }
  if (value.version !== TRACE_VERSION) {
    return {
      problem: `is a trace of version ${JSON.stringify(value.version)}; this program reads version ${TRACE_VERSION}`,
    };
  }
  if (!isTexts(value.nodes) || !isTexts(value.charts) || typeof value.ran !== 'string') {
    return { problem: 'has a corrupt header: "ran" must be a string, "nodes" and "charts" lists of strings' };
  }
  return value as unknown as TraceHeader;
}

/** Parses any other line. Checks only the fields that the readers of records need. */
export function parseRecord(line: string): TraceRecord | TraceProblem {
  const value = parseJson(line);
  if (value === undefined) return { problem: 'is not JSON' };
  if (!isFields(value)) return { problem: 'is JSON but not a record' };
  const checks = CHECKS.get(value.kind);
  if (checks === undefined) {
    return { problem: `is a record of the unknown kind ${JSON.stringify(value.kind)}` };
  }
  const isWhole = isNumber(value.t) && Object.entries(checks).every(([field, check]) => check(value[field]));
  return isWhole
    ? (value as unknown as TraceRecord)
    : { problem: `is a corrupt record: ${line.length <= 80 ? line : `${line.slice(0, 80)}…`}` };
}

const isText = (value: unknown) => typeof value === 'string';
const isNumber = (value: unknown) => typeof value === 'number';
const isTexts = (value: unknown) => Array.isArray(value) && value.every(isText);
const isTyped = (value: unknown) => isFields(value) && isText(value.type);
const isOptional = (value: unknown) => value === undefined || isFields(value);
const isStep = (value: unknown) => isFields(value) && isNumber(value.t) && isText(value.text);

function isDiagnosis(value: unknown): boolean {
  if (!isFields(value)) return false;
  const { summary, nodes, t, steps } = value;
  return isTexts(summary) && isTexts(nodes) && isNumber(t) && Array.isArray(steps) && steps.every(isStep);
}

/** The checked fields of each kind of record. */
const CHECKS = new Map<unknown, { readonly [field: string]: (value: unknown) => boolean }>([
  [
    'step',
    {
      node: isText,
      actor: isText,
      chart: isText,
      event: isTyped,
      state: (value) => isText(value) || isFields(value),
      context: isOptional,
      changed: isOptional,
      timers: (value = []) => isTexts(value),
      edits: (value = []) => Array.isArray(value) && value.every((edit) => isTexts(edit?.path)),
    },
  ],
  ['send', { id: isNumber, from: isText, to: isText, body: isTyped }],
  ['receive', { id: isNumber }],
  ['lost', { id: isNumber, why: isText }],
  ['fault', { fault: isText, text: isText }],
  ['note', { text: isText }],
  ['cluster', { nodes: isTexts }],
  ['chart', { chart: isText, definition: isText }],
  [
    'verdict',
    { verdict: isText, text: isText, diagnosis: (value) => value === undefined || isDiagnosis(value) },
  ],
  ['dropped', { count: isNumber }],
]);
