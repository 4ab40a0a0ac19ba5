import * as v from 'valibot';
import { describeArgument } from './argument-checks.ts';
import { hasNamedFields, isEmptiedByJson, isThenable } from './wire/rich-json.ts';

/** Nodes take less than this, so only a cycle makes a usable value that deep. */
const MAX_DEPTH = 1000;

/** The value of a key. JSON may call its `toJSON` and omit its undefined fields, but must lose nothing else. */
export const JSON_VALUE: v.GenericSchema = v.pipe(
  v.unknown(),
  v.rawCheck(({ dataset, addIssue }) => {
    const path: string[] = [];
    const lost = findLoss(dataset.value, path);
    if (lost === null) return;
    const place = path.length > MAX_DEPTH ? '' : path.map((name) => `.${name}`).join('');
    addIssue({ message: `${place} is ${lost}, which JSON cannot represent` });
  }),
);

/** Describes the first part of a value that JSON would empty, omit or refuse, and leaves its place in `path`. */
function findLoss(given: unknown, path: string[]): string | null {
  if (path.length > MAX_DEPTH) return 'circular';
  // The promises of some libraries have a `toJSON`, which returns only their status.
  if (isThenable(given)) return describeArgument(given);
  const toJSON = (given as { readonly toJSON?: unknown } | null | undefined)?.toJSON;
  const value: unknown = typeof toJSON === 'function' ? toJSON.call(given, path.at(-1) ?? '') : given;
  if (value === null)
    return Number.isNaN((given as { getTime?(): number } | null)?.getTime?.()) ? 'an invalid date' : null;
  if (typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)) return null;
  if (typeof value !== 'object' || isEmptiedByJson(value)) return describeArgument(value);
  const isList = Array.isArray(value);
  if (isList && hasNamedFields(value)) return 'an array with named fields';
  for (const name of isList ? value.keys() : Object.keys(value)) {
    const part = (value as { readonly [name: string]: unknown })[name];
    if (part === undefined && !isList) continue;
    path.push(String(name));
    const lost = findLoss(part, path);
    if (lost !== null) return lost;
    path.pop();
  }
  return null;
}
