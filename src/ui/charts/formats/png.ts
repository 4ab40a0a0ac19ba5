import { UsageError } from '../../../util/usage.ts';
import { drawModel } from '../draw/index.ts';
import { fileForEach } from './format.ts';

/** The drawing as pixels, in light mode, and large enough for screens with a high resolution. */
export const png = fileForEach(
  'png',
  'the same drawing as pixels, for programs that show no SVG',
  '.png',
  async (chart) => {
    const svg = await drawModel(chart);
    const { Resvg } = await import('@resvg/resvg-js').catch(() => {
      throw new UsageError(
        '--format png needs the package @resvg/resvg-js',
        'try: npm install @resvg/resvg-js',
      );
    });
    return new Resvg(svg, { fitTo: { mode: 'zoom', value: 2 } }).render().asPng();
  },
  { showsOverviews: true },
);
