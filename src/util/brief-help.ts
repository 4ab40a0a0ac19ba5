const WIDTH = 120;

/**
 * Shortens a long help. Of rare options, and of the values that are listed below an option, only the names remain.
 * @param full has options at an indent of 2, their values at 4, and further lines of either at more
 * @param rare the names of options, without dashes
 * @param column where the explanations begin
 */
export function briefHelp(full: string, rare: readonly string[], column: number): string {
  const entry = (head: string, names: readonly string[]): string => {
    const lines = names.join(', ').match(new RegExp(`\\S.{0,${WIDTH - column}}(?= |$)`, 'g')) ?? [];
    return lines.map((line, place) => `${(place === 0 ? head : '').padEnd(column)}${line}\n`).join('');
  };
  const more = entry('  --help-all', ['also explain each fault', ...rare.map((name) => `--${name}`)]);
  return full
    .replace(/^ {2}--([\w-]+).*\n(?: {5}.*\n)*/gm, (text, name: string) => (rare.includes(name) ? '' : text))
    .replace(/^ {4}\S.*\n(?: {4}.*\n)*/gm, (list) => entry('', list.match(/(?<=^ {4})\S+/gm) ?? []))
    .replace(/^\nExit status/m, (end) => more + end);
}
