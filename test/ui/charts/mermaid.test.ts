import { describe, expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { catalogue } from '../../../machines/index.ts';
import { modelOf, withInner } from '../../../src/runtime/introspection/model.ts';
import { caption, diagramOf } from '../../../src/ui/charts/formats/mermaid.ts';
import { player } from './player.ts';

/**
 * Mermaid runs only in browsers, so these tests do not use it. Instead, they define the grammar of its state
 * diagrams (version 11), more strictly than Mermaid does.
 */
const NAME = '[A-Za-z]\\w*';
// A label ends at a colon, a semicolon or the end of the line. Mermaid interprets some characters in it as
// its own syntax or as HTML.
const LABEL = '(?:[^:;#"<>{}\\\\]|#\\d+;)+';
const FORMS = {
  open: new RegExp(`^state "(${LABEL})" as (${NAME}) \\{$`),
  state: new RegExp(`^state "(${LABEL})" as (${NAME})$`),
  line: new RegExp(`^(${NAME}) : ${LABEL}$`),
  arrow: new RegExp(`^(${NAME}|\\[\\*\\]) --> (${NAME}|\\[\\*\\])(?: : ${LABEL})?$`),
  close: /^\}$/,
  divider: /^--$/,
};
const RESERVED = [
  'state',
  'note',
  'class',
  'classDef',
  'style',
  'scale',
  'default',
  'click',
  'href',
  'direction',
  'hide',
  'end',
];

/**
 * The errors in a diagram: unknown lines, unbalanced braces, and arrows that would move a state into another.
 */
function faultsOf(diagram: string): string[] {
  const [open, title, close, kind, ...lines] = diagram.trimEnd().split('\n');
  const faults: string[] = [];
  if (open !== '---' || !title?.startsWith('title: ') || close !== '---') faults.push('no title');
  if (kind !== 'stateDiagram-v2') faults.push('not a state diagram');
  const home = new Map<string, string>();
  const around = [''];
  for (const line of lines.map((text) => text.trim())) {
    const here = around.at(-1)!;
    const declared = FORMS.open.exec(line) ?? FORMS.state.exec(line);
    const arrow = FORMS.arrow.exec(line);
    if (declared !== null) {
      const id = declared[2]!;
      if (home.has(id)) faults.push(`declared twice: ${id}`);
      if (RESERVED.some((word) => word.toLowerCase() === id.toLowerCase())) faults.push(`reserved: ${id}`);
      home.set(id, here);
      if (line.endsWith('{')) around.push(id);
    } else if (FORMS.divider.test(line) && here === '') faults.push('regions outside of a state');
    else if (FORMS.close.test(line)) around.pop();
    else if (arrow !== null) {
      // An arrow inside a state moves the states that it names into it. An arrow outside of all states moves
      // nothing.
      const ends = arrow.slice(1, 3).filter((end) => end !== '[*]');
      const astray = ends.filter((end) => here !== '' && home.has(end) && home.get(end) !== here);
      faults.push(...astray.map((end) => `moved by an arrow: ${end}: ${line}`));
      const starts = arrow[1] === '[*]';
      if (!starts)
        faults.push(...ends.filter((end) => !home.has(end)).map((end) => `unknown: ${end}: ${line}`));
    } else if (!FORMS.line.test(line) && !FORMS.divider.test(line))
      faults.push(`no form of Mermaid's: ${line}`);
  }
  if (around.length !== 1) faults.push('braces do not match');
  return faults;
}

const draw = (config: object) =>
  diagramOf(
    modelOf({ name: 'a', title: 'A', purpose: 'A test.', machine: createMachine({ id: 'a', ...config }) }),
  );

describe('the diagrams of the catalogue', () => {
  it.each(
    [...catalogue, { name: 'player', machine: player }].map((entry) => [entry.name, modelOf(entry)] as const),
  )('are valid: %s', (_, model) => {
    expect(faultsOf(diagramOf(model))).toEqual([]);
  });

  it.each(catalogue.map((entry) => [entry.name, modelOf(entry)] as const))(
    'show every transition: %s',
    (_, model) => {
      const diagram = diagramOf(model);
      const leaving = withInner(model.root).flatMap(({ transitions }) =>
        transitions.filter(({ targets }) => targets.length > 0),
      );
      const starts = withInner(model.root).filter(({ initial }) => initial !== null);
      const ends = withInner(model.root).filter(({ type }) => type === 'final');
      expect(diagram.split('\n').filter((line) => line.includes(' --> '))).toHaveLength(
        leaving.length + starts.length + ends.length,
      );
      const flat = diagram.replace(/\n\s*\w+ : /g, ' ');
      const missing = withInner(model.root).flatMap(({ transitions }) =>
        transitions.map(caption).filter((words) => !flat.includes(words)),
      );
      expect(missing).toEqual([]);
    },
  );
});

describe('a diagram', () => {
  it('contains nested states, and has the arrows between different parents at the top level', () => {
    const diagram = draw({
      initial: 'off',
      states: {
        off: { on: { go: 'on.slow' } },
        on: { initial: 'slow', states: { slow: { on: { more: 'fast' } }, fast: { on: { stop: '#a.off' } } } },
      },
    });
    expect(diagram).toBe(`---
title: A
---
stateDiagram-v2
  [*] --> off
  state "off" as off
  state "on" as on {
    [*] --> on_slow
    state "slow" as on_slow
    state "fast" as on_fast
    on_slow --> on_fast : more
  }
  off --> on_slow : go
  on_fast --> off : stop
`);
    expect(faultsOf(diagram)).toEqual([]);
  });

  it('has an additional box in a state for transitions and actions that apply to all its children', () => {
    const diagram = draw({
      initial: 'b',
      on: { ping: { actions: 'pong' }, reset: { target: '.b' } },
      states: { b: { initial: 'c', exit: 'close', on: { again: '.c' }, states: { c: {} } } },
    });
    expect(diagram).toContain('  state "in any state" as any\n  any : ping / pong\n');
    expect(diagram).toContain('    state "in any state of b" as b_any\n    b_any : exit / close\n');
    expect(diagram).toContain('    b_any --> b_c : again\n');
    expect(diagram).toContain('  any --> b : reset\n');
    expect(faultsOf(diagram)).toEqual([]);
  });

  it('separates the regions of a parallel state, and ends at final states', () => {
    const diagram = draw({
      type: 'parallel',
      states: { b: { initial: 'c', states: { c: { type: 'final' } } }, d: {} },
    });
    expect(diagram).toContain('    }\n    --\n    state "d" as d\n');
    expect(diagram).toContain('      b_c --> [*]\n');
    expect(faultsOf(diagram)).toEqual([]);
  });

  it("escapes Mermaid's keywords and special characters in names and labels", () => {
    const entry = { type: 'say', params: { to: 'a;b#c', as: '<d>' } };
    const diagram = draw({
      initial: 'state',
      states: { state: { entry, on: { 'a:b': 'End' } }, End: {}, any: {} },
    });
    expect(diagram).toContain('state "state" as state_\n');
    expect(diagram).toContain('state "End" as End_\n');
    expect(diagram).toContain('state "any" as any_\n');
    expect(diagram).toContain('  state_ --> End_ : a#58;b\n');
    expect(diagram).not.toContain('<d>');
    expect(faultsOf(diagram)).toEqual([]);
  });

  it('accepts states with any name, and keeps them apart', () => {
    const states = { 'not a name': { on: { go: '2nd' } }, 'not-a-name': {}, '2nd': {}, été: {} };
    const diagram = draw({ initial: 'not a name', states });
    expect(diagram).toContain('state "not a name" as not_20_a_20_name\n');
    expect(diagram).toContain('  not_20_a_20_name --> s2nd : go\n');
    expect(faultsOf(diagram)).toEqual([]);
  });
});

describe('the grammar above', () => {
  const frame = (...lines: string[]) => ['---', 'title: A', '---', 'stateDiagram-v2', ...lines].join('\n');

  it.each([
    ['a --> b : x: y', "no form of Mermaid's"],
    ['state "a" as a {', 'braces do not match'],
    ['state "note" as note', 'reserved'],
    ['state "a" as a\nstate "b" as b {\na --> b_c\n}', 'moved by an arrow'],
    ['a --> b', 'unknown'],
    ['state "a" as a\n--\nstate "b" as b', 'regions outside of a state'],
  ])('finds the error in %s', (lines, fault) => {
    expect(faultsOf(frame(...lines.split('\n')))[0]).toContain(fault);
  });
});
