import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { listFiles } from './pages.mjs';

const ORIGIN = 'https://site.invalid';
/** Its fragment holds the options of a simulation rather than an anchor. */
const PLAYGROUND = 'docs/play/index.html';

/** Checks the built site. VitePress itself does not check anchors, the sidebar or the front page's links. */
export function findBrokenLinks(folder) {
  const pages = new Map(
    listFiles(folder, '.html')
      .filter((page) => page !== PLAYGROUND)
      .map((page) => [page, readFileSync(join(folder, page), 'utf8')]),
  );
  const exists = ({ origin, pathname, hash }) => {
    if (origin !== ORIGIN) return true;
    const file = decodeURIComponent(pathname).replace(/\/$/, '/index.html').slice(1);
    if (!pages.has(file)) return existsSync(join(folder, file));
    return hash === '' || pages.get(file).includes(` id="${decodeURIComponent(hash.slice(1))}"`);
  };
  return [...pages].flatMap(([page, html]) =>
    [...html.matchAll(/<(?:a|img)\b[^>]* (?:href|src)="([^"]+)"/g)]
      .filter(([, link]) => !exists(new URL(link, `${ORIGIN}/${page}`)))
      .map(([, link]) => `${page}: ${link}`),
  );
}
