import { type IncomingMessage, request } from 'node:http';

export type PlainRequest = {
  readonly method?: string;
  readonly headers?: Record<string, string>;
  readonly body?: string | undefined;
};

/**
 * Sends a request, and resolves when the head of its response has arrived. This costs a fraction of the CPU time of
 * `fetch`, so tests with many requests use it.
 */
export function sendPlainly(
  url: string,
  { method = 'GET', headers, body }: PlainRequest = {},
): Promise<IncomingMessage & { statusCode: number }> {
  const ofBody = body !== undefined && {
    'content-type': 'text/plain;charset=UTF-8',
    'content-length': Buffer.byteLength(body),
  };
  // A pooled connection could be one to an earlier start of the node.
  const pool = headers?.connection === 'close' && { agent: false };
  return new Promise((resolve, reject) => {
    request(url, { method, headers: { accept: '*/*', ...ofBody, ...headers }, ...pool })
      .on('response', (answer) => resolve(answer as IncomingMessage & { statusCode: number }))
      .on('error', reject)
      .end(body);
  });
}

/** Reads a response to its end, or until the text so far is enough. Then it closes the connection. */
export function readText(answer: IncomingMessage, isEnough = (_text: string) => false): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = '';
    answer
      .setEncoding('utf8')
      .on('data', (part) => {
        text += part;
        if (!isEnough(text)) return;
        resolve(text);
        answer.destroy();
      })
      .on('end', () => resolve(text))
      .on('error', reject);
  });
}

// biome-ignore lint/suspicious/noExplicitAny: tests compare the body
export type Answer = { readonly status: number; readonly body: any };

/** Sends a request on a new connection, because one of the pool may be to an earlier start of the node. */
export async function askPlainly(
  url: string,
  method: string,
  body: string,
  headers: Record<string, string>,
): Promise<Answer> {
  const answer = await sendPlainly(url, { method, body, headers: { connection: 'close', ...headers } });
  return { status: answer.statusCode, body: JSON.parse(await readText(answer)) };
}
