import { createHash, createHmac, timingSafeEqual } from 'node:crypto';

/** What a token allows. Each permission includes those before it. */
export const RIGHTS = ['metrics', 'read', 'write', 'admin'] as const;
export type Rights = (typeof RIGHTS)[number];

export type ClientToken = { readonly text: string; readonly rights: Rights };

/** What scripts and templates write in place of a variable that is not set. */
const PLACEHOLDER = /^(["']?)(?:|undefined|null|None|\$[A-Z_][A-Z\d_]*|\$\{.+\}|\$\(.+\)|\{\{.+\}\})\1$/;

/**
 * Parses a token file. Each line has a token and its permission. Empty lines and lines that start with # are ignored.
 * @throws Error if there is no token, or a line has another form. The message contains no token
 */
export function parseClientTokens(file: string): readonly ClientToken[] {
  const { tokens, problems } = readTokenLines(file);
  if (problems.length > 0) throw new Error(problems[0]);
  if (tokens.length === 0) throw new Error('it is empty; write a token and its permission into it');
  return tokens;
}

/** Returns the tokens of the valid lines, and what is wrong with the others. A repeated token gets its lowest permission. */
export function readTokenLines(file: string): {
  tokens: readonly ClientToken[];
  problems: readonly string[];
} {
  const tokens = new Map<string, Rights>();
  const problems: string[] = [];
  for (const [index, line] of file.split('\n').entries()) {
    const [text = '', word, ...more] = line.trim().split(/\s+/);
    if (text === '' || text.startsWith('#')) continue;
    if (isRights(text) || PLACEHOLDER.test(text))
      problems.push(`the token in line ${index + 1} is empty; check the variable that should contain it`);
    else if (!isRights(word) || more.length > 0)
      problems.push(`line ${index + 1} must have a token and one permission of ${RIGHTS.join(', ')}`);
    else {
      const earlier = tokens.get(text) ?? word;
      if (earlier !== word)
        problems.push(`line ${index + 1} repeats a token with another permission; give each its own token`);
      tokens.set(text, includesRights(earlier, word) ? word : earlier);
    }
  }
  return { tokens: [...tokens].map(([text, rights]) => ({ text, rights })), problems };
}

export function includesRights(granted: Rights | null, needed: Rights): boolean {
  return granted !== null && RIGHTS.indexOf(granted) >= RIGHTS.indexOf(needed);
}

function isRights(word: string | undefined): word is Rights {
  return RIGHTS.some((rights) => rights === word);
}

/** Identifies a token in the log: the first 8 hexadecimal digits of its SHA-256 hash. */
export function fingerprintToken(token: string): string {
  return digest(token).toString('hex', 0, 4);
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
