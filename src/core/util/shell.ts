/** Quotes one word for a POSIX shell, if it needs that. */
export function shellQuote(word: string): string {
  return /^(?!=)[\w@%+:,./=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** A command of Actorum that the user can paste into a shell. */
export function commandLine(command: string, args: readonly string[]): string {
  return ['npx actorum', command, ...args.map(shellQuote)].join(' ');
}
