import { expect, it } from 'vitest';
import { PlaySession } from '../../../../src/tools/ui/play/session.ts';
import { STORIES, storyNamed } from '../../../../src/tools/ui/play/stories/index.ts';
import { clipsOf, judgeAnswer, type Story } from '../../../../src/tools/ui/play/stories/story.ts';

const MAX_SEEDS = 3000;

/** What is wrong with a story; null if its run shows every scene, and only the solution solves its question. */
function flawOf(story: Story): string | null {
  const { isSolved, solution } = story.question;
  try {
    const { options, fromMs } = clipsOf(story).at(-1)!;
    const solves = (moves: readonly string[]) => {
      const session = new PlaySession(options, fromMs).play(moves);
      session.advance(fromMs + 2500, () => isSolved(session));
      return isSolved(session);
    };
    if (solves([])) return 'its question is solved without a move';
    return solves(solution) ? null : 'its solution does not solve its question';
  } catch (error) {
    return (error as Error).message;
  }
}

/** A change of Raft or of the simulator may let another node win. Then the story needs another seed. */
function adviceFor(story: Story): string {
  for (let seed = 1; seed <= MAX_SEEDS; seed += 1) {
    if (flawOf({ ...story, options: `${story.options}&seed=${seed}` }) === null) return `use seed=${seed}`;
  }
  return `none of ${MAX_SEEDS} seeds fits`;
}

it.each(STORIES)('the simulation of the story $id matches its text', (story) => {
  const flaw = flawOf(story);
  expect(flaw, flaw === null ? '' : adviceFor(story)).toBeNull();
});

it.each(STORIES.filter(({ question }) => question.options?.includes('bug')))(
  'the question of $id cannot be solved that way without its planted bug',
  (story) => {
    expect(flawOf({ ...story, question: { ...story.question, options: '' } })).toMatch(/does not solve/);
  },
);

it.each(STORIES)(
  'the question of $id is open while its solution works, and is called missed otherwise',
  (story) => {
    const { question } = story;
    const clip = clipsOf(story).at(-1)!;
    for (const waitMs of [-400, -20, 0, 20, 60, 150, 400, 1200]) {
      const waited = new PlaySession(clip.options, Math.max(0, clip.fromMs + waitMs));
      const before = judgeAnswer(question, clip, waited);
      expect(before, `after ${waitMs} ms without a move`).not.toBe('solved');
      const session = waited.play(question.solution);
      session.advance(session.nowMs + 2500, () => judgeAnswer(question, clip, session) === 'solved');
      const allowed = waitMs < 0 || before === 'missed' ? ['missed'] : ['solved', 'missed'];
      expect(allowed, `with the solution after ${waitMs} ms`).toContain(judgeAnswer(question, clip, session));
    }
  },
);

it('with correct clocks, no two writes solve the question about clocks', () => {
  const story = storyNamed('clocks');
  const { options, fromMs } = clipsOf(story).at(-1)!;
  for (const node of ['n1', 'n2', 'n3'])
    for (const gapMs of [0, 10, 40, 70, 200]) {
      const session = new PlaySession(options, fromMs).play(['write:n1']);
      session.advance(fromMs + gapMs);
      session.play([`write:${node}`]).advance(fromMs + 600, () => story.question.isSolved(session));
      expect(story.question.isSolved(session), `at ${node} after ${gapMs} ms`).toBe(false);
    }
});

it('the hint about clocks ends with an answer or with "start again", whatever has happened before', () => {
  const story = storyNamed('clocks');
  const clip = clipsOf(story).at(-1)!;
  for (const before of [[], ['write:n1'], ['write:n2']])
    for (const waitMs of [0, 200, 6000]) {
      const session = new PlaySession(clip.options, clip.fromMs).play(before);
      session.advance(clip.fromMs + waitMs);
      expect(judgeAnswer(story.question, clip, session)).toBe('open');
      session.play(story.question.solution).advance(session.nowMs + 1000);
      expect(judgeAnswer(story.question, clip, session), `${before} and ${waitMs} ms`).not.toBe('open');
    }
});

it.each([
  ['minority', ['kill:n1']],
  ['minority', ['kill:n1', 'start:n1']],
  ['clocks', ['kill:n2']],
  ['clocks', ['clock:n2:5000']],
])('the question of %s says to start again after %s, whatever follows', (id, moves) => {
  const story = storyNamed(id);
  const clip = clipsOf(story).at(-1)!;
  const session = new PlaySession(clip.options, clip.fromMs).play(moves);
  expect(judgeAnswer(story.question, clip, session)).toBe('missed');
  session.play(story.question.solution).advance(session.nowMs + 2500);
  expect(judgeAnswer(story.question, clip, session)).toBe('missed');
});

it('shows a leader that asks "do I lead?" only without the bug that removes this check', () => {
  const { options, fromMs } = clipsOf(storyNamed('stale-read'))[1]!;
  const listWords = (session: PlaySession) => {
    const words = new Set<string>();
    session.advance(fromMs + 200, () => session.transits.some(({ text }) => !words.add(text)));
    return [...words].filter((text) => ['do I lead?', 'you do'].includes(text));
  };
  expect(listWords(new PlaySession(options, fromMs))).toEqual(['do I lead?', 'you do']);
  expect(listWords(new PlaySession({ ...options, bug: 'stale-read' }, fromMs))).toEqual([]);
});
