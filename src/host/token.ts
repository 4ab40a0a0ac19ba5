import { createHash, createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { readFileSync } from 'node:fs';

export function newToken(): string {
  return randomBytes(32).toString('base64url');
}

/** What a token allows: reading, also writing, or also changing the members of the cluster. */
export const RIGHTS = ['read', 'write', 'admin'] as const;
export type Rights = (typeof RIGHTS)[number];

export type ClientToken = { readonly text: string; readonly rights: Rights };

/**
 * Reads the tokens that clients of `actorum serve` may have: one a line, each followed by what it allows. Without such
 * a word, it allows everything. Empty lines and lines that start with # are ignored.
 * @throws Error when the file cannot be read, has no token, or has a line of another form
 */
export function readClientTokens(file: string): readonly ClientToken[] {
  const tokens = readFileSync(file, 'utf8')
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'))
    .map((line, index) => {
      const [text = '', word = 'admin', ...more] = line.split(/\s+/);
      const rights = RIGHTS.find((one) => one === word);
      if (rights !== undefined && more.length === 0) return { text, rights };
      throw new Error(`token ${index + 1} in ${file} must be followed by ${RIGHTS.join(', ')} or nothing`);
    });
  if (tokens.length === 0) throw new Error(`the token file ${file} is empty; write a secret into it`);
  return tokens;
}

/** Compares in constant time, so that the duration tells nothing about the token. */
export function isToken(text: unknown, token: string): boolean {
  return typeof text === 'string' && timingSafeEqual(digest(text), digest(token));
}

/** 32 bytes for one purpose. They reveal neither the token nor the bytes for another purpose. */
export function deriveKey(token: string, purpose: string): Buffer {
  return createHmac('sha256', token).update(`actorum ${purpose}`).digest();
}

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
