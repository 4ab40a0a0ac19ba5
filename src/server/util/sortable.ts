const HIGH_CODE_UNITS = /[\ud800-\uffff]/g;

/**
 * Remaps a string so that JavaScript's UTF-16 comparison orders it as UTF-8 bytes would be ordered. The two orders
 * differ only for surrogates (d800 to dfff), which must sort after all other code units.
 */
export function toSortable(text: string): string {
  return text.replace(HIGH_CODE_UNITS, (unit) => shiftCodeUnit(unit, unit < '\ue000' ? 0x2000 : -0x800));
}

export function fromSortable(text: string): string {
  return text.replace(HIGH_CODE_UNITS, (unit) => shiftCodeUnit(unit, unit < '\uf800' ? 0x800 : -0x2000));
}

function shiftCodeUnit(unit: string, offset: number): string {
  return String.fromCharCode(unit.charCodeAt(0) + offset);
}
