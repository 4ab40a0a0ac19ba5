import type { ChartModel } from '../../../../core/runtime/introspection/model.ts';

/** One file of a format's output. */
export type OutputFile = {
  /** The file name within the output folder. */
  readonly name: string;
  /** Text ends with a line feed. The same charts always give the same content. */
  readonly content: string | Uint8Array;
};

/** An output format. To add one, write a file beside this one, and add it to `index.ts`. */
export type Format = {
  /** The name for `--format`. */
  readonly name: string;
  /** A short description for the help text. */
  readonly purpose: string;
  /** Whether it also supports overviews (`overview.ts`). */
  readonly showsOverviews: boolean;
  files(charts: readonly ChartModel[]): Promise<readonly OutputFile[]>;
};

/** Creates a format with one file for each chart. */
export function fileForEach(
  name: string,
  purpose: string,
  ending: string,
  contentOf: (chart: ChartModel) => OutputFile['content'] | Promise<OutputFile['content']>,
  { showsOverviews }: Pick<Format, 'showsOverviews'>,
): Format {
  return {
    name,
    purpose,
    showsOverviews,
    files: async (charts) => {
      const files: OutputFile[] = [];
      for (const chart of charts)
        files.push({ name: `${chart.name}${ending}`, content: await contentOf(chart) });
      return files;
    },
  };
}
