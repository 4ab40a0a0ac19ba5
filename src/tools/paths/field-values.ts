import { serializeExactly } from '../search/parts.ts';

/** Numbers the different values of each context field, in the order of their first occurrence. */
export class FieldValues {
  /** The length of all that was serialized so far. */
  characters = 0;
  /** Most steps leave most fields as they are, so each object is serialized once. */
  readonly #fields = new Map<
    string,
    { readonly byText: Map<string, number>; readonly byIdentity: Map<unknown, number> }
  >();

  numberOf(field: string, value: unknown): number {
    if (!this.#fields.has(field)) this.#fields.set(field, { byText: new Map(), byIdentity: new Map() });
    const { byText, byIdentity } = this.#fields.get(field)!;
    if (!byIdentity.has(value)) {
      const text = serializeExactly(value);
      this.characters += text.length;
      byIdentity.set(value, byText.getOrInsert(text, byText.size));
    }
    return byIdentity.get(value)!;
  }

  /** The number of each field's value. Values from the field's bound on have the same number. */
  numbersOf(context: object = {}, bounds: { readonly [field: string]: number | undefined } = {}) {
    const numbers: { [field: string]: number } = {};
    for (const [field, value] of Object.entries(context)) {
      const bound = Object.hasOwn(bounds, field) ? bounds[field]! : Number.POSITIVE_INFINITY;
      if (bound > 0) numbers[field] = Math.min(bound, this.numberOf(field, value));
    }
    return numbers;
  }
}
