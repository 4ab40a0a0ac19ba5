import { UsageError } from '../../../../core/util/usage.ts';
import { drawModel } from '../draw/index.ts';
import { withFittedSpans } from '../draw/svg.ts';
import { fileForEach } from './format.ts';

/** The drawing as pixels, in light mode, and large enough for screens with a high resolution. */
export const png = fileForEach(
  'png',
  'a raster image, for programs that cannot display SVG',
  '.png',
  async (chart) => {
    const svg = withFittedSpans(await drawModel(chart));
    const { Resvg } = await import('@resvg/resvg-js').catch(() => {
      throw new UsageError(
        '--format png needs the package @resvg/resvg-js',
        'try: npm install @resvg/resvg-js',
      );
    });
    // Without the fonts of a drawing, resvg would take one with serifs.
    const font = { defaultFontFamily: 'DejaVu Sans', serifFamily: 'DejaVu Sans' };
    return new Resvg(svg, { fitTo: { mode: 'zoom', value: 2 }, font }).render().asPng();
  },
  { showsOverviews: true },
);
