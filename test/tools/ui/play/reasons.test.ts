import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import type { AnyStateNode } from 'xstate';
import { raftMachine } from '../../../../machines/raft/raft.machine.ts';
import { findGuardSource, findTransitionSource, type Passage } from '../../../../src/tools/ui/play/code.ts';
import { parsePlaygroundOptions } from '../../../../src/tools/ui/play/link.ts';
import { identifyTransition, type Rule, sentenceOf } from '../../../../src/tools/ui/play/reasons.ts';
import { SENTENCES } from '../../../../src/tools/ui/play/sentences.ts';
import { PlaySession } from '../../../../src/tools/ui/play/session.ts';

const FOLDER = new URL('../../../../machines/raft/', import.meta.url);
const SOURCES = Object.fromEntries(
  readdirSync(FOLDER).map((name) => [`machines/raft/${name}`, readFileSync(new URL(name, FOLDER), 'utf8')]),
);
const textOf = ({ file, first, last }: Passage) =>
  (SOURCES[file] ?? '')
    .split('\n')
    .slice(first - 1, last)
    .join('\n');

function rulesIn({ transitions, always = [], states }: AnyStateNode): Rule[] {
  return [
    ...[...transitions.values(), always].flat().map(identifyTransition),
    ...Object.values(states).flatMap(rulesIn),
  ];
}
const RULES = rulesIn(raftMachine.root);

it('has a sentence for every transition of the raft chart, and no others', () => {
  expect(
    RULES.filter((rule) => sentenceOf(rule) === undefined),
    'add them to src/tools/ui/play/sentences.ts',
  ).toEqual([]);
  expect(Object.values(SENTENCES).flatMap(Object.keys)).toHaveLength(RULES.length);
});

it('finds the lines of every transition, and of its guard', () => {
  expect(
    new Set(RULES.map((rule) => JSON.stringify(findTransitionSource(rule, SOURCES)))).size,
  ).toBeGreaterThan(RULES.length - 3);
  for (const rule of RULES) {
    const text = textOf(findTransitionSource(rule, SOURCES));
    expect(text, JSON.stringify(rule)).toMatch(/\{.*\}\]?,$/s);
    if (rule.guard === '') continue;
    expect(text).toContain(`guard: '${rule.guard}'`);
    expect(textOf(findGuardSource(rule.guard, SOURCES)), rule.guard).toMatch(
      /export function .*\n\}$|: guard\(.*\),$/s,
    );
  }
});

it('describes the transitions of a leader, including eventless ones', () => {
  const moves = '700:write:n1,900:read:n1,1100:kill:n2,1100:kill:n3,1100:kill:n4';
  const { notes } = new PlaySession(parsePlaygroundOptions(`moves=${moves}`), 1900);
  expect(notes.filter(({ node }) => node === 'n1').map(({ text }) => text.split(',')[0])).toEqual([
    'n1 has waited for a leader long enough',
    'n1 would vote for n4',
    'n1 starts term 1 and asks for votes',
    'n1 becomes the leader of term 1',
    'n1 commits entry #1',
    'n1 may serve reads now',
    'n1 accepts a client request',
    'n1 commits “write 1”',
    'n1 accepts a client request',
    'n1 serves a read',
    'n1 steps down',
  ]);
});
