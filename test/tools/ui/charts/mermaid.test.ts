import { describe, expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { modelOf } from '../../../../src/core/runtime/introspection/model.ts';
import { diagramOf } from '../../../../src/tools/ui/charts/formats/mermaid.ts';

// Mermaid needs a browser, so `npm run interop -- --only mermaid` tests what it draws.

const draw = (config: object) =>
  diagramOf(
    modelOf({ name: 'a', title: 'A', purpose: 'A test.', machine: createMachine({ id: 'a', ...config }) }),
  );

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
title: "A"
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
  });

  it('has one arrow for all transitions from a state to itself', () => {
    const diagram = draw({
      initial: 'b',
      states: { b: { on: { online: 'b', leave: 'c', retry: 'b' } }, c: {} },
    });
    expect(diagram.match(/b --> .*/g)).toEqual(['b --> c : leave', 'b --> b : online<br>retry']);
  });

  it('separates the regions of a parallel state, and ends at final states', () => {
    const diagram = draw({
      type: 'parallel',
      states: { b: { initial: 'c', states: { c: { type: 'final' } } }, d: {} },
    });
    expect(diagram).toContain('    }\n    --\n    state "d" as d\n');
    expect(diagram).toContain('      b_c --> [*]\n');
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
  });

  it('accepts states with any name, and keeps them apart', () => {
    const states = { 'not a name': { on: { go: '2nd' } }, 'not-a-name': {}, '2nd': {}, été: {} };
    const diagram = draw({ initial: 'not a name', states });
    expect(diagram).toContain('state "not a name" as not_20_a_20_name\n');
    expect(diagram).toContain('  not_20_a_20_name --> s2nd : go\n');
  });
});
