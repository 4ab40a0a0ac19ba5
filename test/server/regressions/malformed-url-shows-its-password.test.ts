import { expect, it } from 'vitest';
import { parseUrl } from '../../../src/server/stores/postgres/url.ts';

/**
 * An error of a worker showed the password of a malformed URL of PostgreSQL, or a part of it.
 *
 * Cause: the parser took that text for the host, the database or the value of another parameter, which errors name.
 */

it.each([
  'postgres://me@azure:1/s3cret@host/shop',
  'postgres://me:a@b/s3cret@host/shop',
  'postgres://me:a@s3cret?b@host/shop',
  'postgres://host/shop&password=s3cret',
  'postgres://host/shop?ssl=true;password=s3cret',
  'postgres://host/shop?sslmode=require?password=s3cret',
])('a worker refuses %s, and repeats no part of it', (url) => {
  expect(() => parseUrl(url, 'store')).toThrow(/^store: it is not a URL$/);
});

it.each([
  'postgres://me@azure:a@b@host:5432/shop',
  'postgres://host:5432/shop?password=a@b&user=me@azure',
  'postgres://host:5432?user=me@azure&password=a@b',
])('a worker accepts %s', (url) => {
  const config = { host: 'host', user: 'me@azure', password: 'a@b' };
  expect(parseUrl(url, 'store')).toMatchObject([[config, config]]);
});
