import { fromJson } from '../../../../machines/parse-json.ts';
import { type PackedRun, unpacked } from '../data.ts';
import { RunView } from './run-view.ts';

for (const root of document.querySelectorAll<HTMLElement>('.run')) {
  const data = root.querySelector('.run-data')?.textContent ?? '';
  if (data !== '') new RunView(root, unpacked(fromJson(data) as PackedRun));
}
