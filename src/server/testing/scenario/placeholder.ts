import { asObject } from '../../../core/util/index.ts';

/** Stands for data of an unknown type, and infers that type from what a machine does with it. */

/** What the uses of a value have shown. A `sequence` is a list or a string. */
type Kind = 'unknown' | 'object' | 'sequence' | 'list' | 'string' | 'number' | 'function';

/** Ends a loop that follows a link, such as `node.parent`, until there is none. */
const MAX_DEPTH = 8;
/** Ends a loop that waits for a change, such as the emptying of a list. */
const MAX_READS = 200_000;
/** Fields that JavaScript and libraries probe on any value. */
const PROBED = /^(then|toJSON|constructor|prototype|__proto__|\$\$.*|@@.*)$/;
const ITEM = '0';
const RESULT = '()';

export class Placeholder {
  /** The fields that were read, the item of a list, or the result of a function. */
  readonly fields = new Map<string, Placeholder>();
  /** What the machine gets. It has every field, and can be called, iterated and converted. */
  readonly value: unknown;
  readonly #name: string;
  readonly #parent: Placeholder | null;
  readonly #depth: number;
  #kind: Kind = 'unknown';
  #reads = 0;

  constructor(name = '', parent: Placeholder | null = null) {
    this.#name = name;
    this.#parent = parent;
    this.#depth = parent === null ? 0 : parent.#depth + 1;
    this.value = new Proxy(() => {}, {
      get: (_target, field) => this.#read(field),
      has: (_target, field) => typeof field === 'string' && this.#read(field) !== undefined,
      set: () => true,
      apply: (_target, _this, args) => this.#call(args),
      ownKeys: () => {
        this.#infer('object');
        return [];
      },
    });
  }

  get isUsed(): boolean {
    return this.#kind !== 'unknown' || this.fields.size > 0;
  }

  /** Whether the machine has copied all fields, which does not show their names. */
  get isSpread(): boolean {
    return this.#kind === 'object';
  }

  /** An object with the known fields, and with a placeholder for any other that is read. */
  extend<T extends object>(known: T): T {
    const isUnknown = (field: string | symbol): field is string =>
      typeof field === 'string' && !(field in known);
    return new Proxy(known, {
      get: (_known, field) => (isUnknown(field) ? this.#field(field) : Reflect.get(known, field)),
      has: (_known, field) => (isUnknown(field) ? this.#field(field) !== undefined : field in known),
    });
  }

  /** A value of the inferred type. `choose` gives that of a field whose type is unknown. */
  toExample(choose: (field: string) => string | number): unknown {
    const inner = (field: string) => this.fields.get(field)?.toExample(choose);
    const chosen = choose(this.#name);
    if (this.#kind === 'function') return () => inner(RESULT);
    const seemsList = this.fields.get(ITEM)?.isUsed || /[^s]s$|^output$/.test(this.#name);
    if (this.#kind === 'list' || (this.#kind === 'sequence' && seemsList)) return [inner(ITEM) ?? chosen];
    if (this.#kind === 'string' || this.#kind === 'sequence')
      return typeof chosen === 'string' ? chosen : `text${chosen}`;
    if (this.#kind === 'number' || !this.isUsed) return chosen;
    return Object.fromEntries([...this.fields.keys()].map((field) => [field, inner(field)]));
  }

  #infer(kind: Kind): void {
    const isVague = (one: Kind) => ['unknown', 'object', 'sequence'].includes(one);
    if (isVague(this.#kind) && (kind !== 'object' || this.#kind === 'unknown')) this.#kind = kind;
  }

  #field(name: string): unknown {
    if (PROBED.test(name) || this.#depth >= MAX_DEPTH) return undefined;
    return this.fields.getOrInsertComputed(name, () => new Placeholder(name, this)).value;
  }

  #read(field: string | symbol): unknown {
    this.#reads += 1;
    if (this.#reads > MAX_READS) throw new Error('a placeholder was read too often');
    if (field === Symbol.toPrimitive) return () => 1;
    if (field === Symbol.iterator) return () => this.#asList('list').values();
    if (typeof field === 'symbol') return undefined;
    if (field === 'length') return this.#asList('sequence').length;
    return field === ITEM ? this.#asList('sequence')[0] : this.#field(field);
  }

  #asList(kind: Kind): unknown[] {
    this.#infer(kind);
    return [this.#field(ITEM)];
  }

  /** Only a call shows whether a field such as `filter` or `search` is a built-in method. */
  #call(args: unknown[]): unknown {
    const [name, owner] = [this.#name, this.#parent];
    const has = (value: unknown) => typeof asObject(value)[name] === 'function';
    const callOn = (value: unknown) => Reflect.apply(asObject(value)[name] as () => unknown, value, args);
    if (owner === null || ![[], '', 1].some(has)) {
      this.#infer('function');
      return this.#field(RESULT);
    }
    owner.fields.delete(name);
    if (has({})) return callOn(1);
    if (has([])) {
      const list = owner.#asList(has('') ? 'sequence' : 'list');
      // The later uses of a part show whether the whole is a string.
      return name === 'slice' ? owner.value : callOn(list);
    }
    owner.#infer(has('') ? 'string' : 'number');
    return callOn(has('') ? 'text' : 1);
  }
}
