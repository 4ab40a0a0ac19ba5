import type { ChartModel } from '../../../../core/runtime/introspection/model.ts';
import { UsageError } from '../../../../core/util/usage.ts';
import { drawModel } from '../draw/index.ts';
import { withFittedSpans } from '../draw/svg.ts';

/** The drawing as pixels, in light mode, and large enough for screens with a high resolution. */
export async function pngOf(chart: ChartModel): Promise<Uint8Array> {
  const svg = withFittedSpans(await drawModel(chart));
  const { Resvg } = await import('@resvg/resvg-js').catch((error) => {
    if (!String(error.code).endsWith('MODULE_NOT_FOUND')) throw error;
    throw new UsageError(
      '--format png needs the package @resvg/resvg-js',
      'try: npm install @resvg/resvg-js',
    );
  });
  // Without the fonts of a drawing, resvg would take one with serifs.
  const font = { defaultFontFamily: 'DejaVu Sans', serifFamily: 'DejaVu Sans' };
  return new Resvg(svg, { fitTo: { mode: 'zoom', value: 2 }, font }).render().asPng();
}
