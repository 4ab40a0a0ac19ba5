import { pause } from '../../../core/platform/clock.ts';
import { Feed } from '../../../core/trace/feed.ts';
import type { TraceHeader } from '../../../core/trace/format.ts';
import { readPage, startServer } from './server.ts';

/** A view of a run for browsers on this machine. */
export type LiveView = {
  /** The address of the page. */
  readonly url: string;
  /** Takes the records when they happen. */
  readonly feed: Feed;
  /** Closes all connections, after a short time for unsent records. */
  close(): Promise<void>;
};

/** How long viewers have to receive the last records. */
const FLUSH_MS = 300;

/**
 * Starts the server for a view.
 * @param port 0 for any free port
 * @throws Error when the port is in use
 */
export async function openLiveView(port: number, header: TraceHeader): Promise<LiveView> {
  const feed = new Feed(header);
  const server = await startServer({
    feed,
    page: () => readPage(true),
    port,
  });
  return {
    url: server.url,
    feed,
    async close() {
      feed.end();
      if (feed.viewers > 0) await pause(FLUSH_MS);
      await server.close();
    },
  };
}

/** Puts a run into the page. The result is one file that needs no server. */
export function pageWith(feed: Feed): string {
  let text = '';
  feed.end();
  feed.attach({
    writableLength: 0,
    write: (more) => {
      text += more;
    },
    once() {},
  });
  // A `</script>` in a value would end the element. In JSON, `<` only occurs within strings.
  const run = text.replaceAll('<', '\\u003c');
  // The charts of a long run have left the ring, and are in the state that precedes its records.
  const hasCharts = text.includes('\n{"kind":"chart"') || Object.keys(feed.ring.base.charts).length > 0;
  return readPage(hasCharts).replace(/(id="trace">)/, (open) => `${open}\n${run}`);
}

export { findNodes } from './cluster.ts';
