import { fromJson, TYPES_MARK, withoutTypes } from '../../../../machines/util/index.ts';
import { isBinaryKind } from '../../../client/wire/bytes.ts';
import { Repeats } from '../../../client/wire/rich-json.ts';
import { splitTemporalKind } from '../../../client/wire/temporal.ts';
import { isObject } from '../../../core/util/index.ts';
import {
  CachedValue,
  type ClassRange,
  cacheJson,
  isCached,
  MAX_CACHED_DEPTH,
  SHAPES,
  shapeOf,
} from './cached-value.ts';
import {
  HEADER_FIELD,
  HIDDEN_FIELD,
  isTagged,
  mark,
  PLAIN,
  parseDate,
  SAME_CLASS,
  SAME_CLASS_START,
  TAG,
} from './tagged-json.ts';
import {
  type Display,
  displayOf,
  type Fields,
  type FieldsForm,
  type Form,
  hideIfOmitted,
  isJsonPrimitive,
  isShownAsStored,
  mergeMembers,
  type ObjectMember,
} from './value-forms.ts';
import { type Kept, plainFormOf, Unstorable, type ValueGraph } from './value-graph.ts';

/** This file writes values as tagged JSON (see `tagged-json.ts`). */

export type WriterOptions = {
  /** The labels that objects were read with. They keep them, so that a new shared object changes no other label. */
  readonly labels: WeakMap<object, number> | undefined;
  /** Whether the values come from a reader. Only then can a view show errors and the results of `toJSON`. */
  readonly isDecoded: boolean;
  /** Whether the caller removes the marks. It must then check the length itself. */
  readonly isPlain: boolean;
  /** Returns a copy of a cached value. */
  copy(cached: CachedValue): unknown;
};

/** A field name, a position in a list, the value that a map has for a `key`, or the key of its nth `entry`. */
type PathSegment = string | number | { readonly key: unknown } | { readonly entry: number };

/**
 * The approximate limit for the length of a view's `$types`. That field can be far longer than the view, because it
 * repeats a field name in the path of every value below it.
 */
const MAX_TYPES_LENGTH = 8_000_000;
const MAX_JOINED_ITEM_LENGTH = 300;

export class ValueWriter {
  /**
   * Whether the view must be written again from a decoded copy. Clients may see only what is stored, and an error or an
   * instance with `toJSON` can show something else after it is decoded.
   */
  needsCopy = false;
  /** The number of characters that have come from cached values. */
  reusedLength = 0;
  readonly #graph: ValueGraph;
  readonly #options: WriterOptions;
  readonly #isDecoded: boolean;
  /** The text of the innermost value that is being cached, or else all of it. */
  #text = '';
  /** The length of the text before `#text`. */
  #offset = 0;
  /** The parts so far of the container that is being cached. Null if the current value is not cached in parts. */
  #parts: unknown[] | null = null;
  /** Grows with each instance in the text. */
  #instanceCount = 0;
  /** Whether the text outside the marks must be the JSON that clients see. */
  #isView = false;
  #isInMark = false;
  #latestClass: string | undefined;
  readonly #path: PathSegment[] = [];
  /** The shown objects from the root to the current one. */
  readonly #ancestors: unknown[] = [];
  readonly #labels: ReadonlyMap<object, number>;
  /** The labels that the text has so far. */
  readonly #writtenLabels = new Set<number>();
  /** Field names as JSON, with their colons. */
  readonly #encodedKeys = new Map<string, string>();
  readonly #repeats = new Repeats();
  /** How much of the text `#repeats` has counted. */
  #countedLength = 0;
  #typesLength = 0;

  /** @param graph has all values that will be written */
  constructor(graph: ValueGraph, options: WriterOptions) {
    this.#graph = graph;
    this.#options = options;
    this.#labels = assignLabels(graph.repeated, options.labels);
    this.#isDecoded = options.isDecoded;
  }

  /**
   * Returns the text of a value, which can share objects with the earlier ones.
   * @param name begins the paths in it, unless it is null
   * @throws Unstorable, or RangeError if a view would repeat shared objects too often
   */
  write(value: unknown, name: string | null, isView: boolean): string {
    [this.#text, this.#countedLength, this.#isView] = ['', 0, isView];
    if (name === null) this.#write(value);
    else this.#writeAt(name, value);
    return this.#text;
  }

  /**
   * Like `write` for an object of a view, but returns a cached value.
   * @param unchanged the cached value that the graph has found equal to it
   */
  writeCached(value: object, name: string, unchanged: CachedValue | undefined): CachedValue {
    const parts: unknown[] = [];
    [this.#text, this.#countedLength, this.#isView, this.#parts] = ['', 0, true, parts];
    this.#writeAt(name, value, undefined, unchanged);
    this.#parts = null;
    return isCached(parts[0]) ? parts[0] : new CachedValue(SHAPES.opaque, [], this.#text);
  }

  get #length(): number {
    return this.#offset + this.#text.length;
  }

  #checkLength(): void {
    if (!this.#options.isPlain) this.#graph.checkLength(this.#length);
  }

  get #isShown(): boolean {
    return this.#isView && !this.#isInMark;
  }

  /** Returns what a view shows for the value at the current path. */
  #displayOf(value: unknown): Display {
    return displayOf(value, jsonNameOf(this.#path.at(-1) ?? ''));
  }

  /** @param kept the cached value that equals `value`, if there is one */
  #writeAt(step: PathSegment, value: unknown, display?: Display, kept?: unknown): void {
    if (isCached(kept)) {
      // The text of an instance depends on the class of the one before it.
      if (kept.classes === undefined || kept.classes[0] === this.#latestClass) this.#reuse(kept);
      else this.#writeAt(step, this.#options.copy(kept));
      return;
    }
    this.#path.push(step);
    if (this.#parts === null) this.#write(value, display);
    else this.#parts.push(this.#writeAndCache(value));
    this.#path.pop();
  }

  #reuse(kept: CachedValue): void {
    this.#addCachedText(kept.text, kept.typesLength);
    this.#parts?.push(kept);
    if (kept.classes !== undefined) this.#noteClass(kept.classes[1]);
  }

  #addCachedText(text: string, typesLength: number): void {
    this.#text += text;
    this.reusedLength += text.length;
    if (this.#isShown) this.#addTypesLength(typesLength);
    this.#checkLength();
  }

  /** Writes a value, and returns it as a part. Its strings come from the text, because a slice keeps its source alive. */
  #writeAndCache(value: unknown): unknown {
    const [outerParts, before] = [this.#parts, this.#text];
    const [typesLength, instanceCount, classBefore] = [
      this.#typesLength,
      this.#instanceCount,
      this.#latestClass,
    ];
    const form = isObject(value) ? this.#graph.formOf(value) : undefined;
    const isOpaque = !form || this.#labels.has(value as object) || this.#path.length >= MAX_CACHED_DEPTH;
    const shape = isOpaque ? SHAPES.opaque : shapeOf(value as object, form);
    const parts: unknown[] = [];
    this.#parts = shape === SHAPES.opaque ? null : parts;
    this.#offset += before.length;
    this.#text = '';
    this.#write(value);
    const text = this.#text;
    this.#parts = outerParts;
    this.#offset -= before.length;
    this.#text = before + text;
    if (form === null) return cacheJson(fromJson(text), this.#path.length, text);
    if (typeof value === 'string') return cacheJson(fromJson(withoutTypes(text)), 0, text);
    if (form === undefined && (typeof value !== 'bigint' || !('toJSON' in BigInt.prototype))) return value;
    if (form?.type === 'text') parts.push(shape === SHAPES.date ? parseDate(form.text).getTime() : form.text);
    // This makes V8 flatten a short text, which later views then copy as one piece.
    if (text.length < 1000) text.charCodeAt(0);
    const classes: ClassRange | undefined =
      instanceCount === this.#instanceCount ? undefined : [classBefore, this.#latestClass!];
    // A field that is stored but not shown has added no part.
    const isComplete = shape.type !== 'fields' || shape.names.length === parts.length;
    return new CachedValue(
      isComplete ? shape : SHAPES.opaque,
      parts,
      text,
      this.#typesLength - typesLength,
      classes,
    );
  }

  /** @param display what a view shows here, unless that is the value itself */
  #write(value: unknown, display?: Display): void {
    if (isObject(value)) this.#writeObject(value, display);
    else if (display === undefined) this.#writePrimitive(value);
    else if (!isJsonPrimitive(value) || value !== display.json) this.#writePair(display, value);
    else this.#withKind(display.kind, undefined, () => this.#writePrimitive(value));
    this.#checkLength();
  }

  #writePrimitive(value: unknown): void {
    if (typeof value === 'string') this.#writeString(isTagged(value) ? TAG.escape : '', value);
    else if (isJsonPrimitive(value)) this.#text += value;
    else if (value === 0) this.#text += `${this.#mark('-')}0`;
    else if (value === undefined || typeof value === 'number') this.#writeConstant(String(value));
    else if (typeof value !== 'bigint') this.#refuse(`it is a ${typeof value}; store plain data instead`);
    // Applications often give `BigInt` a `toJSON`.
    else if (this.#isShown && 'toJSON' in BigInt.prototype) this.#writePair(this.#displayOf(value), value);
    else this.#writeText('BigInt', String(value));
  }

  #writeObject(value: object, display: Display | undefined): void {
    const form = this.#graph.formOf(value);
    const label = form === null ? undefined : this.#labels.get(value);
    if (form === null && display === undefined) this.#text += JSON.stringify(value);
    else if (form?.type === 'ref') this.#writeReference([TAG.ref, form.address], value, display);
    else if (label === undefined) this.#writeFirst(value, form ?? plainFormOf(value), display);
    else if (this.#writtenLabels.has(label)) this.#writeReference([TAG.repeat, label], value, display);
    else {
      this.#writtenLabels.add(label);
      this.#wrap([TAG.label, label], () => this.#writeFirst(value, form as Form, display));
    }
  }

  /** Writes an object at the first place that has it. */
  #writeFirst(value: object, form: Form, display: Display | undefined): void {
    if (!this.#isShown || (display === undefined && isShownAsStored(value, form))) {
      this.#ancestors.push(value);
      this.#writeForm(form, this.#graph.findKept(value));
      this.#ancestors.pop();
    } else if (this.#isDecoded) this.#writeDisplayed(form, display ?? this.#displayOf(value));
    else {
      this.needsCopy = true;
      this.#isView = false;
      this.#writeForm(form);
    }
  }

  /** Writes a reference to an actor, or to an object that was written earlier. In a view, the value's JSON is added. */
  #writeReference(head: readonly [tag: string, unknown], value: object, display: Display | undefined): void {
    if (!this.#isShown) {
      this.#text += this.#mark(JSON.stringify(head));
      return;
    }
    this.#repeats.add(this.#length - this.#countedLength, false);
    this.#wrap(head, () => this.#show(display ?? this.#displayOf(value), head[0] === TAG.repeat));
    this.#countedLength = this.#length;
  }

  #writeForm(form: Form, common?: Kept): void {
    const kept = common?.parts;
    switch (form.type) {
      case 'fields': {
        const { fields, names } = form;
        const members = names.map(
          (name): ObjectMember => ({ name, role: 'both', value: (fields as Fields)[name] }),
        );
        this.#writeMembers(form, members, kept);
        break;
      }
      case 'list':
        this.#writeList(
          form.kind,
          form.items.length,
          (position) => this.#writeAt(position, form.items[position], undefined, kept?.[position]),
          common,
        );
        break;
      case 'map':
        this.#writeMap(form.map, kept);
        break;
      case 'text':
        this.#writeText(form.kind, form.text);
        break;
      case 'invalid date':
        this.#writeConstant('Date');
        break;
      case 'wrapper':
        this.#wrap(form.head, () => this.#write(form.data));
        break;
      case 'refused':
        this.#refuse(form.reason);
    }
  }

  /** Writes an object that shows something else than its form. What the two have in common is written once. */
  #writeDisplayed(form: Form, display: Display): void {
    const { kind, json } = display;
    if (form.type === 'wrapper') {
      this.#wrap(form.head, () => this.#write(form.data, display));
      return;
    }
    const writeShared = this.#isCircular(display) ? undefined : this.#findSharedWriter(form, json);
    if (writeShared === undefined) {
      this.#writePair(display, undefined, form);
      return;
    }
    this.#ancestors.push(display.source, display.converted);
    this.#withKind(kind, 'kind' in form ? form.kind : undefined, writeShared);
    this.#ancestors.length -= 2;
  }

  #isCircular({ source, converted }: Display): boolean {
    return this.#ancestors.includes(source) || this.#ancestors.includes(converted);
  }

  /** Returns a function that writes a form so that it shows this JSON, or undefined if the two have other shapes. */
  #findSharedWriter(form: Form, json: unknown): (() => void) | undefined {
    if (form.type === 'text' && form.text === json) return () => this.#writeForm(form);
    if (form.type === 'fields' && isObject(json) && !Array.isArray(json))
      return () => this.#writeMembers(form, mergeMembers(form, json as Fields));
    if (form.type !== 'list' || !Array.isArray(json) || json.length !== form.items.length) return undefined;
    const { kind, items } = form;
    return () =>
      this.#writeList(kind, items.length, (position) =>
        this.#writeAt(
          position,
          items[position],
          Object.is(items[position], json[position]) ? undefined : displayOf(json[position], position),
        ),
      );
  }

  /** Writes a primitive or the form of an object within a mark, and then what it shows. */
  #writePair(display: Display, primitive: unknown, form?: Form): void {
    this.#inMark(() => {
      this.#text += `["${TAG.pair}",`;
      if (form === undefined) this.#writePrimitive(primitive);
      else this.#writeForm(form);
      this.#text += ',';
    });
    this.#show(display, false);
    this.#text += mark(']');
  }

  #writeMap(map: ReadonlyMap<unknown, unknown>, kept: readonly unknown[] | undefined): void {
    const entries = map.entries();
    this.#writeList('Map', map.size, (position) => {
      const [key, value] = entries.next().value!;
      this.#text += '[';
      this.#writeAt({ entry: position }, key, undefined, kept?.[2 * position]);
      this.#text += ',';
      this.#writeAt({ key }, value, undefined, kept?.[2 * position + 1]);
      this.#text += ']';
    });
  }

  #writeList(
    kind: 'Map' | 'Set' | undefined,
    length: number,
    writeItem: (position: number) => void,
    common?: Kept,
  ): void {
    this.#text += '[';
    if (kind !== undefined) {
      this.#countType();
      this.#text += this.#mark(`"${TAG[kind]}"${length === 0 ? '' : ','}`);
    }
    const first = kind === undefined && common !== undefined ? this.#reuseFirstItems(common) : 0;
    for (let position = first; position < length; position += 1) {
      if (position > 0) this.#text += ',';
      writeItem(position);
    }
    this.#text += ']';
  }

  /** An array usually keeps its first items, whose text is one piece of its old text. Returns their number. */
  #reuseFirstItems({ old, parts }: Kept): number {
    let [count, end, typesLength] = [0, 0, 0];
    for (const part of parts) {
      if (!isCached(part) || part !== old.parts[count] || part.classes !== undefined) break;
      count += 1;
      end += 1 + part.text.length;
      typesLength += part.typesLength;
    }
    // A short slice would keep the long text alive. For long items, the slice costs more than it saves.
    if (count === 0 || 2 * end < old.text.length || end > MAX_JOINED_ITEM_LENGTH * count) return 0;
    this.#addCachedText(old.text.slice(1, end), typesLength);
    for (let position = 0; position < count; position += 1) this.#parts?.push(parts[position]);
    return count;
  }

  #writeMembers(form: FieldsForm, allMembers: readonly ObjectMember[], kept?: readonly unknown[]): void {
    const members = this.#isShown && this.#isDecoded ? allMembers.map(hideIfOmitted) : allMembers;
    const hasHeader = form.owner !== PLAIN || form.hidden !== undefined || members.some(needsTag);
    if (hasHeader) this.#writeHeader(form, members.length > 0);
    else this.#text += '{';
    let [hasAny, hasPlain] = [false, false];
    for (let position = 0; position < members.length; position += 1) {
      const { name, role, value, display } = members[position]!;
      // A parser would move a name that is a number before the tagged ones, and labels depend on the order.
      const needsEscape = hasHeader && /^[~\d]/.test(name);
      const tag = role === 'both' ? (needsEscape ? TAG.escape : '') : TAG[`${role}Field`];
      const isUnset = role === 'shown' ? display?.json === undefined : value === undefined;
      if (isUnset || role === 'stored') this.#writeMarkedField(hasAny, tag + name, value, role !== 'stored');
      else {
        if (hasAny) this.#text += hasPlain ? ',' : this.#mark(',');
        this.#writeKey(tag, name);
        if (role === 'both') this.#writeAt(name, value, display, kept?.[position]);
        else this.#showAt(name, display!, false);
        hasPlain = true;
      }
      hasAny = true;
    }
    this.#text += '}';
  }

  /** Writes a field that the plain JSON lacks. */
  #writeMarkedField(needsComma: boolean, taggedName: string, value: unknown, isListed: boolean): void {
    this.#path.push(isTagged(taggedName) ? taggedName.slice(2) : taggedName);
    if (isListed) this.#countType();
    if (isListed) this.#parts?.push(undefined);
    this.#inMark(() => {
      this.#text += `${needsComma ? ',' : ''}${JSON.stringify(taggedName)}:`;
      if (value === undefined) this.#text += `"${TAG.unset}"`;
      else this.#write(value);
    });
    this.#checkLength();
    this.#path.pop();
  }

  #writeHeader({ owner, hidden }: FieldsForm, hasMembers: boolean): void {
    const header = owner === this.#latestClass ? SAME_CLASS : owner;
    if (typeof owner === 'string') this.#noteClass(owner);
    if (header === SAME_CLASS && hasMembers && hidden === undefined && !this.#isInMark) {
      this.#text += SAME_CLASS_START;
      return;
    }
    const fields = JSON.stringify({ [HEADER_FIELD]: header, [HIDDEN_FIELD]: hidden }).slice(1, -1);
    this.#text += `{${this.#mark(hasMembers ? `${fields},` : fields)}`;
  }

  #noteClass(name: string): void {
    this.#latestClass = name;
    this.#instanceCount += 1;
  }

  #showAt(step: string | number, display: Display, isCopy: boolean): void {
    this.#path.push(step);
    const { json } = display;
    const length =
      (typeof step === 'number' ? 2 : step.length + 5) + (typeof json === 'string' ? json.length : 0);
    if (isCopy && !this.#repeats.add(length, true))
      throw new RangeError(
        `${this.#listNames().slice(0, 6).join('.')} has shared or circular objects, which JSON would repeat too often; refer to them by id`,
      );
    this.#show(display, isCopy);
    this.#checkLength();
    this.#path.pop();
  }

  /** Writes JSON that a reader skips. Its tags only tell the kinds for `$types`. */
  #show(display: Display, isRepeated: boolean): void {
    const { kind, json = null, source, converted } = display;
    if (typeof json === 'string' && kind !== undefined && textTagOf(kind) !== undefined) {
      this.#writeText(kind, json);
      return;
    }
    if (!isObject(json) || this.#isCircular(display)) {
      this.#withKind(kind, undefined, () => this.#writePrimitive(isObject(json) ? null : json));
      return;
    }
    const isCopy = isRepeated || this.#repeats.seen.has(source as object);
    this.#repeats.seen.add(source as object);
    this.#ancestors.push(source, converted);
    const listKind = Array.isArray(json) && (kind === 'Map' || kind === 'Set') ? kind : undefined;
    this.#withKind(kind, listKind, () => {
      if (Array.isArray(json))
        this.#writeList(listKind, json.length, (position) =>
          this.#showAt(position, displayOf(json[position], position), isCopy),
        );
      else this.#writeShownFields(json as Fields, isCopy);
    });
    this.#ancestors.length -= 2;
  }

  #writeShownFields(fields: Fields, isCopy: boolean): void {
    this.#text += '{';
    let [hasAny, hasPlain] = [false, false];
    for (const name of Object.keys(fields)) {
      const display = displayOf(fields[name], name);
      const tag = isTagged(name) ? TAG.escape : '';
      if (display.kind === 'undefined') this.#writeMarkedField(hasAny, tag + name, undefined, true);
      else if (display.json === undefined) continue;
      else {
        if (hasAny) this.#text += hasPlain ? ',' : mark(',');
        this.#writeKey(tag, name);
        this.#showAt(name, display, isCopy);
        hasPlain = true;
      }
      hasAny = true;
    }
    this.#text += '}';
  }

  /** Writes a value for which `$types` must list `kind`, and whose own tag says `tagged`. */
  #withKind(kind: string | undefined, tagged: string | undefined, write: () => void): void {
    if (kind === tagged) write();
    else {
      this.#countType();
      this.#wrap([TAG.kind, kind ?? null], write);
    }
  }

  #writeConstant(name: string): void {
    this.#countType();
    this.#wrap([TAG.constant, name], () => this.#writePrimitive(null));
  }

  #writeText(kind: string, text: string): void {
    this.#countType();
    const tag = textTagOf(kind);
    if (tag === undefined) this.#writeTemporal(kind, JSON.stringify(text));
    else this.#writeString(tag, text);
  }

  #writeTemporal(kind: string, json: string): void {
    const [name, exactJson] = splitTemporalKind(kind)!;
    const isPair = exactJson !== undefined && this.#isShown;
    const data = isPair ? `${mark(`["${TAG.pair}",${exactJson},`)}${json}${mark(']')}` : (exactJson ?? json);
    this.#text += this.#mark(`["${TAG.temporal}","${name}",0,`) + data + this.#mark(']');
  }

  #writeKey(tag: string, name: string): void {
    if (tag !== '') {
      this.#writeString(tag, name);
      this.#text += ':';
      return;
    }
    this.#text += this.#encodedKeys.getOrInsertComputed(name, () => `${JSON.stringify(name)}:`);
  }

  #writeString(tag: string, text: string): void {
    const json = JSON.stringify(text);
    this.#text += tag === '' ? json : `"${this.#mark(tag)}${json.slice(1)}`;
  }

  #wrap(head: readonly unknown[], writeLast: () => void): void {
    this.#text += this.#mark(`${JSON.stringify(head).slice(0, -1)},`);
    writeLast();
    this.#text += this.#mark(']');
  }

  #mark(text: string): string {
    return this.#isInMark ? text : mark(text);
  }

  #inMark(write: () => void): void {
    const [wasInMark, parts] = [this.#isInMark, this.#parts];
    const tab = wasInMark ? '' : TYPES_MARK;
    this.#text += tab;
    this.#isInMark = true;
    this.#parts = null;
    write();
    this.#parts = parts;
    this.#isInMark = wasInMark;
    this.#text += tab;
  }

  /** Counts an entry of `$types` at the current path, so that every stored view can be sent with that field. */
  #countType(): void {
    if (!this.#isShown) return;
    let length = 0;
    for (const step of this.#path) length += typeof step === 'string' ? step.length + 3 : 6;
    this.#addTypesLength(length);
  }

  #addTypesLength(length: number): void {
    this.#typesLength += length;
    if (this.#typesLength > MAX_TYPES_LENGTH)
      throw new Unstorable(
        `the paths of its dates, maps and the like have more than ${MAX_TYPES_LENGTH} characters; use less data, or shorter field names`,
      );
  }

  /** Returns the current path as it appears in the plain JSON. It is only approximate within a map. */
  #listNames(): readonly string[] {
    return this.#path.map(jsonNameOf);
  }

  #refuse(reason: string): never {
    throw new Unstorable(
      `${this.#graph.options.pathOf(this.#path.map(formatStep).join(''))} cannot be stored: ${reason}`,
    );
  }
}

/** Gives each object its earlier label if that is free, and otherwise the lowest free one. */
function assignLabels(
  objects: ReadonlySet<object>,
  previousLabels: WriterOptions['labels'],
): ReadonlyMap<object, number> {
  const labels = new Map<object, number>();
  const used = new Set<number>();
  for (const object of objects) {
    const label = previousLabels?.get(object);
    if (label === undefined || used.has(label)) continue;
    labels.set(object, label);
    used.add(label);
  }
  let next = 0;
  for (const object of objects) {
    while (used.has(next)) next += 1;
    if (!labels.has(object)) labels.set(object, next++);
  }
  return labels;
}

function needsTag({ name, role }: ObjectMember): boolean {
  return role !== 'both' || isTagged(name);
}

function textTagOf(kind: string): string | undefined {
  if (kind === 'Date' || kind === 'BigInt' || kind === 'RegExp' || kind === 'URL') return TAG[kind];
  return isBinaryKind(kind) ? `${TAG.bytes}${kind}:` : undefined;
}

/** Returns the name that a step has in the plain JSON, where each entry of a map is a pair. */
function jsonNameOf(step: PathSegment): string {
  if (typeof step !== 'object') return String(step);
  return 'entry' in step ? '0' : '1';
}

/** Formats a step of a path as JavaScript would, such as `.items`, `[2]` or `.get("key")`. */
function formatStep(step: PathSegment): string {
  if (typeof step === 'object' && 'entry' in step) return `[${step.entry}]`;
  if (typeof step === 'object')
    return `.get(${isJsonPrimitive(step.key) ? JSON.stringify(step.key) : '...'})`;
  if (typeof step === 'number' || /^\d+$/.test(step)) return `[${step}]`;
  return /^[a-z_$][\w$]*$/i.test(step) ? `.${step}` : `[${JSON.stringify(step)}]`;
}
