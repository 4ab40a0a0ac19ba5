/**
 * Splits a connection URL into libpq's parameters. A parser of web URLs reads several forms differently: `+` as a space,
 * `#` as the end, `..` in the name of a database, and a port or a user without a host as an error.
 */

/**
 * The parameters whose value may contain `@`. An `@` in any other parameter suggests that the password contains an
 * unescaped `?`.
 */
const MAY_HAVE_AT = '(?:user|password|passfile|dbname|host|options|(?:fallback_)?application_name|ssl\\w+)';
/** The start of a URL up to its password, and the password. `host:5432?user=me@corp` has none. */
const PASSWORD = new RegExp(`^([^/]*//[^/@?:]*:)(?![^/@]*[?&]${MAY_HAVE_AT}=)([^/@]*)(?=@)`);
const PARTS = /^[^/]*\/\/(?:([^/:]*)(?::([^/]*))?@)?([^/]*)\/?(.*)$/s;
const ADDRESS = /^(?:\[([^\]]+)\]|([^:[\]]*))(?::(\d*))?$/;

/**
 * Returns the parameters of a URL, with `user`, `password`, `host`, `port` and `dbname` from its other parts unless the
 * query has them. Commas separate several hosts and ports.
 * @returns null if the URL is malformed
 */
export function splitUrl(url: string): Map<string, string> | null {
  const escaped = url.replace(
    PASSWORD,
    (_, start, password) => start + password.replace(/[?#]/g, encodeURIComponent),
  );
  const [, base = '', query = ''] = /^([^?]*)\??(.*)$/s.exec(escaped)!;
  const [isUrl, user = '', password = '', authority = '', path = ''] = PARTS.exec(base) ?? [];
  const addresses = authority.split(',').map((address) => ADDRESS.exec(address));
  if (isUrl === undefined || addresses.includes(null)) return null;
  const host = addresses.map((address) => address![1] ?? address![2]).join();
  const port = addresses.map((address) => address![3]).join();
  const pairs = query.split('&').flatMap((pair) => (pair === '' ? [] : [/^([^=]*)=?(.*)$/s.exec(pair)!]));
  try {
    const parameters = new Map(pairs.map(([, name, value]) => [decode(name!), decode(value!)]));
    if (misplacesPassword(base, path, parameters)) return null;
    for (const [name, value] of Object.entries({ user, password, host, port, dbname: path }))
      if (!parameters.get(name)) parameters.set(name, decode(value));
    return parameters;
  } catch (error) {
    if (error instanceof URIError) return null;
    throw error;
  }
}

/** A `%` that begins no escape stands for itself. @throws URIError if the bytes are not UTF-8 */
function decode(text: string): string {
  return decodeURIComponent(text.replace(/%(?![\da-f]{2})/gi, '%25'));
}

/**
 * Reports whether part of the password would be misparsed as the host, the database or another parameter. Such a URL
 * must be rejected, because the password could then leak into error messages.
 */
function misplacesPassword(base: string, path: string, parameters: ReadonlyMap<string, string>): boolean {
  const mayHaveAt = new RegExp(`^${MAY_HAVE_AT}$`);
  return (
    // The password contains an unescaped `/`, or an `@` and then a `?`.
    /^[^/]*\/\/[^/]*:[^/]*\/.*@/s.test(base) ||
    [...parameters.keys()].some((name) => name.includes('@')) ||
    (/^[^/]*\/\/([^@]*:[^@]*|[^/]*:[^/]*)$/s.test(base) &&
      [...parameters].some(([name, value]) => value.includes('@') && !mayHaveAt.test(name))) ||
    // The `password=` parameter follows a wrong separator, such as `;`, so it was parsed as part of another value.
    [path, ...parameters.values()].some((text) => /[;&? ]password=/i.test(text))
  );
}
