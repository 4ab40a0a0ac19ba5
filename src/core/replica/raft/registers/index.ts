/** This file exports the storage of keys and values, which the server's state machine shares with `RegisterStore`. */

export * from './key-items.ts';
export { KeyRegisters, keyOfName, nameOfKey } from './key-registers.ts';
export { KEY_TABLE_PREFIXES, KeyTable, stringKeyOf } from './key-table.ts';
export {
  KeyPages,
  LONG_PAGE,
  MAX_KEYS_PER_PAGE,
  PAGE_PREFIX,
  type PageItem,
  type PageView,
} from './pages.ts';
export { peekValue, type ValueId } from './value-blocks.ts';
