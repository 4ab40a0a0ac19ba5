import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { isLoopbackHost } from '../transport/sockets.ts';

/** A node without credentials trusts its clients because they run on its machine. A proxy lets in those of others. */

/** The standard headers of proxies (RFC 7239, 8586 and 9110), and the usual names for the address of their client. */
const PROXY_HEADER =
  /^(?:forwarded|via|cdn-loop|x-(?:original-)?forwarded-.*|x-envoy-.*|.*-(?:real|client|connecting)-ip)$/;
/** A client on this machine may also call a loopback port by these addresses. */
const LOCAL_ADDRESS = /^(?:0\.0\.0\.0|::|::ffff:(?:127\.|7f..:).*)$/;

/**
 * Returns why a node without credentials refuses a request that shows a proxy; null if it shows none.
 * @param remedy the credentials that would let the node serve it
 */
export function describeProxy(request: IncomingMessage, remedy: string): string | null {
  const sign = findSign(request);
  if (sign === null) return null;
  return `this request ${sign}, so it seems to come through a proxy, and every visitor of that proxy could read and write; start the node with ${remedy}, or with --insecure if you trust all of them`;
}

function findSign({ httpVersion, headers }: IncomingMessage): string | null {
  // With a plain `proxy_pass`, nginx 1.22 adds no header, but speaks HTTP/1.0.
  if (httpVersion === '1.0') return 'uses HTTP/1.0';
  for (const name in headers) if (PROXY_HEADER.test(name)) return `has the header ${name}`;
  const address = headers.host?.replace(/:\d*$/, '').replace(/^\[(.*)\]$/, '$1') ?? '';
  const isRemote = !isLoopbackHost(address) && isIP(address) !== 0 && !LOCAL_ADDRESS.test(address);
  return isRemote ? `is addressed to ${address}` : null;
}
