import { numberOption, oneOf } from '../../host/command-line.ts';
import { CONSISTENCY_MODELS } from '../histories/index.ts';
import { TOPOLOGIES } from '../workloads/topologies.ts';
import type { Settings, Workload } from '../workloads/workload.ts';

/** Options of Maelstrom that concern only some workloads, and those that it inherits from Jepsen and that concern none. */
export const SETTING_OPTIONS = {
  'consistency-models': { type: 'string' },
  'max-txn-length': { type: 'string' },
  'max-writes-per-key': { type: 'string' },
  topology: { type: 'string' },
  username: { type: 'string' },
  password: { type: 'string' },
  'ssh-private-key': { type: 'string' },
  'strict-host-key-checking': { type: 'boolean' },
  'no-ssh': { type: 'boolean' },
  'leave-db-running': { type: 'boolean' },
  'logging-json': { type: 'boolean' },
} as const;

type Given = { readonly [option in keyof typeof SETTING_OPTIONS]?: string | boolean | undefined };

/** @throws UsageError that says which option, its value and what is allowed */
export function readSettings(given: Given, workload: Workload): Settings {
  const read = <T>(option: keyof Given, parse: (option: `--${string}`, text: string) => T): T | undefined => {
    const text = given[option];
    return typeof text === 'string' && concerns(option, workload) ? parse(`--${option}`, text) : undefined;
  };
  const count = (max: number) => (option: `--${string}`, text: string) =>
    numberOption(option, text, { min: 1, max, whole: true });
  return {
    topology: read('topology', (option, text) => oneOf(option, text, TOPOLOGIES)),
    maxTxnLength: read('max-txn-length', count(10_000)),
    maxWritesPerKey: read('max-writes-per-key', count(1e9)),
    consistencyModels: read('consistency-models', (option, text) =>
      text.split(',').map((name) => oneOf(option, name.trim(), CONSISTENCY_MODELS)),
    ),
  };
}

/** The given options that have no effect on a workload. */
export function ignoredOptions(given: Given, workload: Workload): string[] {
  return Object.keys(SETTING_OPTIONS).filter((option) => option in given && !concerns(option, workload));
}

function concerns(option: string, { settings = [] }: Workload): boolean {
  return settings.some((setting) => setting.toLowerCase() === option.replaceAll('-', ''));
}
