import { UsageError } from '../../core/util/index.ts';

const PREFIX = 'ACTORUM';
/**
 * Variables with the prefix that are no options: the token of the other commands, and what Kubernetes and Docker define
 * for a service named `actorum` or `actorum-…`.
 */
const FOREIGN = /^ACTORUM_TOKEN$|_(?:SERVICE_HOST|SERVICE_PORT(?:_\w+)?|PORT(?:_\d+_\w+)?)$/;

/**
 * Reads options from the environment: `ACTORUM_DATA_DIR=x` stands for `--data-dir=x`.
 * @param options the names of all options, such as `data-dir`
 * @returns pairs of an option's name and its value
 * @throws UsageError if a variable is empty, or its name is a near miss. The option would silently keep its default
 */
export function readVariables(
  environment: NodeJS.ProcessEnv,
  options: readonly string[],
): (readonly [option: string, value: string])[] {
  const byVariable = new Map(
    options.map((name) => [`${PREFIX}_${name.toUpperCase().replaceAll('-', '_')}`, name]),
  );
  return Object.entries(environment).flatMap(([variable, value]) => {
    if (value === undefined) return [];
    const option = byVariable.get(variable);
    if (option !== undefined && value === '')
      throw new UsageError(`${variable} is empty`, `give it a value for --${option}, or unset it`);
    if (option !== undefined) return [[option, value] as const];
    const meant = FOREIGN.test(variable)
      ? undefined
      : [...byVariable.keys()].find((one) => isNearMiss(variable, one));
    if (meant === undefined) return [];
    throw new UsageError(
      `there is no option for the variable ${variable}`,
      `did you mean ${meant}? If not, unset it for the node`,
    );
  });
}

/**
 * Ignoring case and separators, the prefix may have one typo, and the rest one for every four letters, but at most two.
 * A name is also near if it only adds or drops a last word that says what kind of value it has.
 */
function isNearMiss(given: string, variable: string): boolean {
  const [prefix = '', ...words] = given.toUpperCase().split(/[^A-Z\d]+/);
  if (countTypos(prefix, PREFIX) > 1) return false;
  const meant = variable.split('_').slice(1);
  const toStem = (name: readonly string[]) =>
    name.join('_').replace(/_(?:FILE|PATH|DIR|DIRECTORY|URL|MS)$/, '');
  return [
    [words.join(''), meant.join('')],
    [toStem(words), toStem(meant)],
  ].some(([one = '', other = '']) => countTypos(one, other) <= Math.min(2, other.length / 4));
}

/** Counts the letters that are missing, added, wrong or swapped (the optimal string alignment distance). */
function countTypos(a: string, b: string): number {
  const rows = [Array.from({ length: b.length + 1 }, (_, j) => j)];
  for (let i = 1; i <= a.length; i++) {
    const [above, row] = [rows[i - 1]!, [i]];
    for (let j = 1; j <= b.length; j++) {
      const isSwapped = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      const replaced = above[j - 1]! + Number(a[i - 1] !== b[j - 1]);
      row[j] = Math.min(
        above[j]! + 1,
        row[j - 1]! + 1,
        replaced,
        isSwapped ? rows[i - 2]![j - 2]! + 1 : replaced,
      );
    }
    rows.push(row);
  }
  return rows[a.length]![b.length]!;
}
