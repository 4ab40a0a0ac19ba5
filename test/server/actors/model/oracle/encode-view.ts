import { toJson } from '../../../../../machines/util/json-text.ts';
import type { ChildData, DelayedEvents } from '../../../../../src/server/actors/model/record.ts';
import { joinView } from '../../../../../src/server/actors/model/tagged-json.ts';
import type { Codec, Refs } from '../../../../../src/server/actors/model/values.ts';
import { ValueGraph } from './value-graph.ts';
import { ValueWriter, type WriterOptions } from './value-writer.ts';

/** The oracle for `encodeView`: an encoder that has no cache, and writes the whole context at each step. */
export function encodeWholeView(
  codec: Codec,
  { value, status, context, output }: ChildData,
  events: DelayedEvents | undefined,
  refs: Refs,
): { view: string; events: string | undefined } {
  const names = ['context', 'output', '$events'];
  const values = [context ?? null, output ?? null, ...(events === undefined ? [] : [events])];
  /** The copies that are shown have the very refs that were written. */
  const knownRefs = new Map<string, object>();
  const formOf = (object: object) => {
    const form = codec.formOf(object, refs);
    if (form.type === 'ref') knownRefs.set(String(form.address), object);
    return form;
  };
  const traverse = (all: readonly unknown[]) => {
    const graph = new ValueGraph({ formOf, pathOf: String, maxLength: 4_000_000 });
    for (const one of all) graph.add(one);
    return graph;
  };
  const write = (graph: ValueGraph, all: readonly unknown[], options: WriterOptions) => {
    const writer = new ValueWriter(graph, options);
    return {
      texts: all.map((one, at) => writer.write(one, names[at]!, at < 2)),
      needsCopy: writer.needsCopy,
    };
  };
  const head = toJson({ value, status }).slice(0, -1);
  const graph = traverse(values);
  if (output !== null && !graph.needsTags) {
    const texts = values.map((one) => JSON.stringify(one));
    return { view: `${head},"context":${texts[0]},"output":${texts[1]}}`, events: texts[2] };
  }
  let { texts, needsCopy } = write(graph, values, { labels: refs.labels, isDecoded: false });
  if (needsCopy) {
    const labels = new WeakMap<object, number>();
    const reader = codec.createReader({
      ...refs,
      refOf: (address) => knownRefs.get(String(address)),
      labels,
    });
    const copies = texts.map((text) => reader.read(text));
    ({ texts } = write(traverse(copies), copies, { labels, isDecoded: true }));
  }
  const outputText = output === null ? '\t["~:","null",\tnull\t]\t' : texts[1]!;
  return { view: joinView([head, texts[0]!, outputText, '}']), events: texts[2] };
}
