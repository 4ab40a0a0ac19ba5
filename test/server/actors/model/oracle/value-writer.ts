import { TYPES_MARK } from '../../../../../machines/util/json-text.ts';
import { isBinaryKind } from '../../../../../src/client/wire/bytes.ts';
import { kindOf, Repeats } from '../../../../../src/client/wire/rich-json.ts';
import { isObject } from '../../../../../src/core/util/containers.ts';
import { isError, isRejection } from '../../../../../src/server/actors/model/error-fields.ts';
import {
  HEADER_FIELD,
  HIDDEN_FIELD,
  isTagged,
  mark,
  PLAIN,
  SAME_CLASS,
  SAME_CLASS_START,
  TAG,
} from '../../../../../src/server/actors/model/tagged-json.ts';
import {
  type Display,
  displayOf,
  type Fields,
  type FieldsForm,
  type Form,
  hideIfOmitted,
  isJsonPrimitive,
  mergeMembers,
  type ObjectMember,
} from '../../../../../src/server/actors/model/value-forms.ts';
import { plainFormOf, Unstorable, type ValueGraph } from './value-graph.ts';

/** This file writes values as tagged JSON (see `tagged-json.ts`). */

export type WriterOptions = {
  /** The labels that objects were read with. They keep them, so that a new shared object changes no other label. */
  readonly labels: WeakMap<object, number> | undefined;
  /** Whether the values come from a reader. Only then can a view show errors and the results of `toJSON`. */
  readonly isDecoded: boolean;
};

/** A field name, a position in a list, the value that a map has for a `key`, or the key of its nth `entry`. */
type PathSegment = string | number | { readonly key: unknown } | { readonly entry: number };

/**
 * The approximate limit for the length of a view's `$types`. That field can be far longer than the view, because it
 * repeats a field name in the path of every value below it.
 */
const MAX_TYPES_LENGTH = 8_000_000;

export class ValueWriter {
  /**
   * Whether the view must be written again from a decoded copy. Clients may see only what is stored, and an error or an
   * instance with `toJSON` can show something else after it is decoded.
   */
  needsCopy = false;
  readonly #graph: ValueGraph;
  readonly #isDecoded: boolean;
  #text = '';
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
  constructor(graph: ValueGraph, { labels, isDecoded }: WriterOptions) {
    this.#graph = graph;
    this.#labels = assignLabels(graph.repeated, labels);
    this.#isDecoded = isDecoded;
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

  get #isShown(): boolean {
    return this.#isView && !this.#isInMark;
  }

  /** Returns what a view shows for the value at the current path. */
  #displayOf(value: unknown): Display {
    return displayOf(value, jsonNameOf(this.#path.at(-1) ?? ''));
  }

  #writeAt(step: PathSegment, value: unknown, display?: Display): void {
    this.#path.push(step);
    this.#write(value, display);
    this.#path.pop();
  }

  /** @param display what a view shows here, unless that is the value itself */
  #write(value: unknown, display?: Display): void {
    if (isObject(value)) this.#writeObject(value, display);
    else if (display === undefined) this.#writePrimitive(value);
    else if (!isJsonPrimitive(value) || value !== display.json) this.#writePair(display, value);
    else this.#withKind(display.kind, undefined, () => this.#writePrimitive(value));
    this.#graph.checkLength(this.#text.length);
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
      this.#writeForm(form);
      this.#ancestors.pop();
    } else if (this.#isDecoded) this.#writeDisplayed(form, display ?? this.#displayOf(value));
    else {
      this.needsCopy = true;
      this.#isView = false;
      this.#writeForm(form);
    }
  }

  /** Writes an actor's ref, or an object that the text already has. A view adds its JSON. */
  #writeReference(head: readonly [tag: string, unknown], value: object, display: Display | undefined): void {
    if (!this.#isShown) {
      this.#text += this.#mark(JSON.stringify(head));
      return;
    }
    this.#repeats.add(this.#text.length - this.#countedLength, false);
    this.#wrap(head, () => this.#show(display ?? this.#displayOf(value), head[0] === TAG.repeat));
    this.#countedLength = this.#text.length;
  }

  #writeForm(form: Form): void {
    switch (form.type) {
      case 'fields': {
        const { fields, names } = form;
        const members = names.map(
          (name): ObjectMember => ({ name, role: 'both', value: (fields as Fields)[name] }),
        );
        this.#writeMembers(form, members);
        break;
      }
      case 'list':
        this.#writeList(form.kind, form.items.length, (position) =>
          this.#writeAt(position, form.items[position]),
        );
        break;
      case 'map':
        this.#writeMap(form.map);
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

  #writeMap(map: ReadonlyMap<unknown, unknown>): void {
    const entries = map.entries();
    this.#writeList('Map', map.size, (position) => {
      const [key, value] = entries.next().value!;
      this.#text += '[';
      this.#writeAt({ entry: position }, key);
      this.#text += ',';
      this.#writeAt({ key }, value);
      this.#text += ']';
    });
  }

  #writeList(kind: 'Map' | 'Set' | undefined, length: number, writeItem: (position: number) => void): void {
    this.#text += '[';
    if (kind !== undefined) {
      this.#countType();
      this.#text += this.#mark(`"${TAG[kind]}"${length === 0 ? '' : ','}`);
    }
    for (let position = 0; position < length; position += 1) {
      if (position > 0) this.#text += ',';
      writeItem(position);
    }
    this.#text += ']';
  }

  #writeMembers(form: FieldsForm, allMembers: readonly ObjectMember[]): void {
    const members = this.#isShown && this.#isDecoded ? allMembers.map(hideIfOmitted) : allMembers;
    const hasHeader = form.owner !== PLAIN || form.hidden !== undefined || members.some(needsTag);
    if (hasHeader) this.#writeHeader(form, members.length > 0);
    else this.#text += '{';
    let [hasAny, hasPlain] = [false, false];
    for (const { name, role, value, display } of members) {
      // A parser would move a name that is a number before the tagged ones, and labels depend on the order.
      const needsEscape = hasHeader && /^[~\d]/.test(name);
      const tag = role === 'both' ? (needsEscape ? TAG.escape : '') : TAG[`${role}Field`];
      const isUnset = role === 'shown' ? display?.json === undefined : value === undefined;
      if (isUnset || role === 'stored') this.#writeMarkedField(hasAny, tag + name, value, role !== 'stored');
      else {
        if (hasAny) this.#text += hasPlain ? ',' : this.#mark(',');
        this.#writeKey(tag, name);
        if (role === 'both') this.#writeAt(name, value, display);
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
    this.#inMark(() => {
      this.#text += `${needsComma ? ',' : ''}${JSON.stringify(taggedName)}:`;
      if (value === undefined) this.#text += `"${TAG.unset}"`;
      else this.#write(value);
    });
    this.#graph.checkLength(this.#text.length);
    this.#path.pop();
  }

  #writeHeader({ owner, hidden }: FieldsForm, hasMembers: boolean): void {
    const header = owner === this.#latestClass ? SAME_CLASS : owner;
    if (typeof owner === 'string') this.#latestClass = owner;
    if (header === SAME_CLASS && hasMembers && hidden === undefined && !this.#isInMark) {
      this.#text += SAME_CLASS_START;
      return;
    }
    const fields = JSON.stringify({ [HEADER_FIELD]: header, [HIDDEN_FIELD]: hidden }).slice(1, -1);
    this.#text += `{${this.#mark(hasMembers ? `${fields},` : fields)}`;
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
    this.#graph.checkLength(this.#text.length);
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
    if (!kind.startsWith('Temporal.')) return this.#writeString(textTagOf(kind)!, text);
    const [name, exact] = kind.slice('Temporal.'.length).split(' ');
    const shown = JSON.stringify(text);
    this.#wrap([TAG.temporal, name, 0], () => {
      const isPair = exact !== undefined && this.#isShown;
      this.#text += isPair ? `${mark(`["${TAG.pair}",${exact},`)}${shown}${mark(']')}` : (exact ?? shown);
    });
  }

  #writeKey(tag: string, name: string): void {
    if (tag !== '') {
      this.#writeString(tag, name);
      this.#text += ':';
      return;
    }
    if (!this.#encodedKeys.has(name)) this.#encodedKeys.set(name, `${JSON.stringify(name)}:`);
    this.#text += this.#encodedKeys.get(name);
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
    const wasInMark = this.#isInMark;
    const tab = wasInMark ? '' : TYPES_MARK;
    this.#text += tab;
    this.#isInMark = true;
    write();
    this.#isInMark = wasInMark;
    this.#text += tab;
  }

  /** Counts an entry of `$types` at the current path, so that every stored view can be sent with that field. */
  #countType(): void {
    if (!this.#isShown) return;
    for (const step of this.#path) this.#typesLength += typeof step === 'string' ? step.length + 3 : 6;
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

/** Reports whether the plain JSON of an object is the text of its form, without the marks. */
function isShownAsStored(value: object, form: Form): boolean {
  if (form.type === 'wrapper') return false;
  if (form.type !== 'fields') return true;
  if (form.hidden !== undefined || typeof (value as Fields).toJSON === 'function') return false;
  if (isRejection(value)) return false;
  return typeof form.owner !== 'string' || (!isError(value) && kindOf(value, true) === undefined);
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
