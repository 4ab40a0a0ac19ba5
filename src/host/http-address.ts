import { readFileSync } from 'node:fs';
import { UsageError } from '../util/usage.ts';
import { RIGHTS, readClientTokens } from './token.ts';

/** How to reach a node of `actorum serve`. */
export type HttpAddress = {
  /** Such as `https://n1:7070`. */
  readonly url: string;
  readonly token?: string | undefined;
  /** The certificate of the CA that has signed the node's, in PEM; by default the well-known ones. */
  readonly ca?: string | undefined;
};

export function isHttpUrl(text: string): boolean {
  return URL.canParse(text) && /^https?:$/.test(new URL(text).protocol);
}

/**
 * @param name what errors call the URL
 * @throws UsageError when the URL or a file cannot be used
 */
export function readHttpAddress(
  name: string,
  url: string,
  { tokenFile, tlsCa }: { readonly tokenFile?: string | undefined; readonly tlsCa?: string | undefined },
): HttpAddress {
  if (!isHttpUrl(url)) {
    throw new UsageError(
      `${name} is "${url}"`,
      'it takes the address of a node, such as http://127.0.0.1:7070',
    );
  }
  const read = <T>(option: string, file: string | undefined, how: (file: string) => T): T | undefined => {
    try {
      return file === undefined ? undefined : how(file);
    } catch (error) {
      throw new UsageError(`${option} ${file}: ${(error as Error).message}`, 'pass a readable file');
    }
  };
  const tokens = read('--token-file', tokenFile, readClientTokens) ?? [];
  const [best] = tokens.toSorted((a, b) => RIGHTS.indexOf(b.rights) - RIGHTS.indexOf(a.rights));
  return {
    url: new URL(url).origin,
    token: best?.text ?? process.env.ACTORUM_TOKEN,
    ca: read('--tls-ca', tlsCa, (file) => readFileSync(file, 'utf8')),
  };
}
