import { readdirSync, readFileSync } from 'node:fs';

const FOLDER = new URL('.', import.meta.url);

/**
 * The texts of the SQL files in this folder, in order: the numbered steps, which change tables, and then functions.sql.
 * Never edit a step once it is released. The build replaces this module with the texts themselves, so the package reads
 * no SQL from disk.
 */
export const MIGRATION_TEXTS: readonly string[] = readdirSync(FOLDER)
  .filter((name) => name.endsWith('.sql'))
  .sort()
  .map((name) => readFileSync(new URL(name, FOLDER), 'utf8'));
