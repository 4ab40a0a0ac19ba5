import { createHash, createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { existsSync, linkSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { makeDirectory, OWNER_ONLY } from './make-directory.ts';

/**
 * The token that clients of a port must send. It is read from, in this order:
 *
 * 1. the file that `--token-file` names
 * 2. the environment variable `ACTORUM_TOKEN`
 * 3. the file `~/.actorum/token`
 *
 * A server creates the file if it is missing, readable by its owner only. So nodes and `actorum admin` of one user work
 * together without configuration.
 */

/** @throws Error when there is no token; the message says what to do */
export function readToken(file: string | undefined): string {
  const { ACTORUM_TOKEN: given = '' } = process.env;
  if (file === undefined && given !== '') return given;
  const path = pathOf(file);
  if (!existsSync(path)) {
    throw new Error(`there is no token in ${path}; name the token file of the node with --token-file`);
  }
  const token = readFileSync(path, 'utf8').trim();
  if (token === '') throw new Error(`the token file ${path} is empty; write a secret into it, or delete it`);
  return token;
}

export function newToken(): string {
  return randomBytes(32).toString('base64url');
}

/** The token for a server. @throws Error when it can be neither read nor created; the message says why */
export function readOrCreateToken(file: string | undefined): string {
  const path = pathOf(file);
  const isGiven = file === undefined && (process.env.ACTORUM_TOKEN ?? '') !== '';
  if (!isGiven && !existsSync(path)) {
    makeDirectory(dirname(path), OWNER_ONLY);
    // Written in full before it gets its final name: another process may read the file at once, or create it at the
    // same time.
    const own = `${path}.${process.pid}`;
    writeFileSync(own, `${newToken()}\n`, { mode: 0o600 });
    try {
      linkSync(own, path);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    } finally {
      rmSync(own, { force: true });
    }
  }
  return readToken(file);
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
    .map((line, place) => {
      const [text = '', word = 'admin', ...more] = line.split(/\s+/);
      const rights = RIGHTS.find((one) => one === word);
      if (rights !== undefined && more.length === 0) return { text, rights };
      throw new Error(`token ${place + 1} in ${file} must be followed by ${RIGHTS.join(', ')} or nothing`);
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

function pathOf(file: string | undefined): string {
  return file ?? join(homedir(), '.actorum', 'token');
}

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
