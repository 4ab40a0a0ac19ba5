import type { Bytes, KeyContent } from '../../../machines/register/index.ts';
import { textToBytes } from '../../core/wire/index.ts';

/** Returns the bytes of a value. One that was written as JSON has those of its compact text. */
export function contentToBytes({ value, encoding }: KeyContent): Bytes {
  if (encoding === null) return textToBytes(JSON.stringify(value));
  if (encoding === 'binary') return value as Bytes;
  return encoding === 'base64' ? atob(value as string) : textToBytes(value as string);
}

/** Converts a binary value to Base64. JSON would need up to six characters for each of its bytes. */
export function toPrintable<T extends KeyContent>(content: T): T {
  if (content.encoding !== 'binary') return content;
  return { ...content, value: btoa(content.value as Bytes), encoding: 'base64' };
}

export function fromPrintable<T extends KeyContent>(content: T): T {
  if (content.encoding !== 'base64') return content;
  return { ...content, value: atob(content.value as string), encoding: 'binary' };
}
