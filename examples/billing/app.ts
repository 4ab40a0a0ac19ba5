import { createHmac, timingSafeEqual } from 'node:crypto';
import { ActorCallFailed, type Authorize, type EmbeddedNode } from 'actorum/node';
import { Hono } from 'hono';
import { verify } from 'hono/jwt';
import { z } from 'zod';
import { type Actors, Input, Payment } from './subscription.ts';

/** The webhook of a checkout also has the terms that the customer has chosen. */
const Webhook = Payment.extend({ id: z.string(), subscription: z.string(), terms: Input.optional() });
/** A signature is valid for this long, so that a recorded request cannot outlast its idempotency key. */
const SIGNATURE_MS = 5 * 60_000;

/** The headers with which the payment provider signs a webhook. */
export function signWebhook(body: string, secret: string, time = String(Date.now())) {
  return {
    'x-time': time,
    'x-signature': createHmac('sha256', secret).update(`${time}.${body}`).digest('hex'),
  };
}

function isSigned(body: string, headers: Record<string, string>, secret: string): boolean {
  const { 'x-time': time = '', 'x-signature': signature = '' } = headers;
  const given = Buffer.from(signature);
  const expected = Buffer.from(signWebhook(body, secret, time)['x-signature']);
  const isRecent = Math.abs(Date.now() - Number(time)) < SIGNATURE_MS;
  return isRecent && given.length === expected.length && timingSafeEqual(given, expected);
}

/** Lets each user create, read, list and cancel their own subscriptions. A user's bearer token is a JWT. */
export function createAuthorize(sessionSecret: string): Authorize<Actors> {
  return async (request) => {
    const token = request.headers.authorization?.replace('Bearer ', '') ?? '';
    const user = (await verify(token, sessionSecret, 'HS256').catch(() => null))?.sub;
    if (typeof user !== 'string') return { deny: 'sign in first', status: 401 };
    if (request.type !== 'subscription') return false;
    if (request.action === 'create') return request.input?.customer === user;
    if (request.action === 'list') return request.where?.customer === user;
    const isAllowed = request.action === 'read' || request.event?.type === 'CANCEL';
    return isAllowed && (await request.snapshot())?.context.customer === user;
  };
}

export function createApp(node: Pick<EmbeddedNode<Actors>, 'send' | 'fetch'>, webhookSecret: string): Hono {
  const app = new Hono();
  app.all('/api/*', (c) => {
    const url = new URL(c.req.url);
    url.pathname = url.pathname.slice('/api'.length);
    return node.fetch(new Request(url, c.req.raw));
  });
  app.post('/webhooks', async (c) => {
    const body = await c.req.text();
    if (!isSigned(body, c.req.header(), webhookSecret)) return c.text('the signature is wrong', 401);
    const { id, subscription, terms, ...payment } = Webhook.parse(JSON.parse(body));
    try {
      const options = { idempotencyKey: id, input: terms };
      await node.send('subscription', subscription, { type: 'PAID', ...payment }, options);
      return c.text('applied');
    } catch (error) {
      if (!(error instanceof ActorCallFailed)) throw error;
      // The invoice is not written yet, or a node has failed. The provider repeats it, and the key makes that safe.
      return c.text(error.message, 503);
    }
  });
  return app;
}
