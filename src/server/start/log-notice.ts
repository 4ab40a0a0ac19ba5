import type { Logger } from '../../core/platform/index.ts';
import type { Notice } from '../../core/wire/index.ts';
import { splitName } from '../actors/model/record.ts';

/** The kinds of notices that are logged at the level `info`. All others are logged as warnings. */
const INFORMATIVE: ReadonlySet<Notice['kind']> = new Set([
  'log restored',
  'actor log',
  'catching up',
  'disk free',
]);

export function logNotice(log: Logger, { kind, text, actor }: Notice): void {
  const [type, id] = actor === undefined ? [] : splitName(actor);
  const fields = type === undefined ? {} : { type, id: id! };
  (INFORMATIVE.has(kind) ? log.info : log.warn)(text, fields);
}
