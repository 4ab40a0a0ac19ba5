import { fromJson } from '../../../../machines/util/parse-json.ts';
import { type PackedRun, unpacked } from '../data.ts';
import { RunView } from './run-view.ts';

for (const root of document.querySelectorAll<HTMLElement>('.run')) {
  const data = root.querySelector('.run-data')?.textContent ?? '';
  if (data !== '') new RunView(root, unpacked(fromJson(data) as PackedRun));
}

// A large contradiction scrolls within its frame, and its culprit is usually at the far end.
for (const frame of document.querySelectorAll('.scroll:has(.contradiction text.culprit)')) {
  const shown = frame.getBoundingClientRect();
  const { left, right, top, bottom } = frame.querySelector('text.culprit')!.getBoundingClientRect();
  frame.scrollTo(
    right > shown.right ? (left + right - shown.left - shown.right) / 2 : 0,
    bottom > shown.bottom ? (top + bottom - shown.top - shown.bottom) / 2 : 0,
  );
}
