import { openBrowser } from '../../host/browser.ts';
import { type Inspector, type InspectorOptions, recordActors } from '../../trace/xstate-actors.ts';
import { readPage, startServer } from './server.ts';

const inspectors = new Map<number, Inspector>();

/**
 * Shows the actors of this process in a page on this machine: their charts with the active states, their contexts, and
 * the events between them. Prints the address of the page. All calls with the same port share one page.
 *
 * The page does not keep the process alive, and no error of it reaches the program.
 *
 * @example createActor(machine, { inspect: inspector() }).start();
 */
export function inspector({ port = 0, open = false }: InspectorOptions = {}): Inspector {
  const known = inspectors.get(port);
  if (known !== undefined) return known;
  const tell = (text: string) => process.stderr.write(`actorum inspect: ${text}\n`);
  const { feed, inspect } = recordActors();
  startServer({
    feed,
    page: () => readPage(true),
    port,
    isBackground: true,
  }).then(
    ({ url }) => {
      tell(url);
      if (open) openBrowser(url);
    },
    (error: Error) => tell(`there is no page, because ${error.message}`),
  );
  inspectors.set(port, inspect);
  return inspect;
}

export type { Inspector, InspectorOptions } from '../../trace/xstate-actors.ts';
