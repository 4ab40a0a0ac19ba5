// Rewrites docs/charts/ from the charts.
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { documentedCharts, drawingsOf, pagesOf } from './chart-pages.ts';

const charts = documentedCharts();
for (const { name, content } of [...pagesOf(charts), ...(await drawingsOf(charts))]) {
  writeFileSync(fileURLToPath(new URL(`../docs/charts/${name}`, import.meta.url)), content);
}
