import type { Move } from '../../../simulator/moves.ts';
import { parsePlaygroundOptions } from '../link.ts';
import { PlaySession } from '../session.ts';
import type { Fact } from './facts.ts';

/** Where a part of a story begins. Without `anew` and `back`, it continues the part before it. */
type Start = {
  /** Options that differ from those of the story, in the format of a link. */
  readonly options?: string;
  /** It begins with a new cluster. */
  readonly anew?: true;
  /** It begins where the scene with this index ended. */
  readonly back?: number;
  /** As in `--moves`, without their times. */
  readonly moves?: readonly string[];
};

/** A few sentences, and the period of the run that shows them. */
export type Scene = Start & {
  readonly text: string;
  /** What the text says. The scene ends when it holds. */
  readonly until: Fact;
};

/** A task that the reader solves by breaking something. */
export type Question = Start & {
  readonly text: string;
  readonly hint: string;
  /** Time stands still until the reader makes a move that begins like this (default: any move). */
  readonly waitsFor?: string;
  readonly isSolved: Fact;
  /** The moment for the solution has passed (default: never). */
  readonly isMissed?: Fact;
  /** A move that breaks the conditions of the question. The reader then has to start again. */
  readonly forbids?: (move: Move) => boolean;
  /** Moves that solve it. */
  readonly solution: readonly string[];
  readonly answer: string;
};

/** A guided run of the real cluster. */
export type Story = {
  readonly id: string;
  /** One or two words for the menu. */
  readonly name: string;
  readonly title: string;
  /** Changes of the playground, in the format of a link. With this seed, the nodes behave as the texts say. */
  readonly options: string;
  /** The story begins when this holds (default: at once). */
  readonly opens?: Fact;
  readonly scenes: readonly Scene[];
  readonly question: Question;
};

/** A period of a run, in virtual milliseconds. */
export type Clip = Pick<PlaySession, 'options'> & { readonly fromMs: number; readonly toMs: number };

const LONGEST_SCENE_MS = 2500;
/** A scene goes on for a moment, so that the messages of its last step have left their sender. */
const LINGER_MS = 9;

/**
 * Simulates a story.
 * @returns a clip for each scene, and then one without an end for the question
 * @throws Error if the run does not show what a scene says
 */
export function clipsOf(story: Story): Clip[] {
  const clips: Clip[] = [];
  const reach = (session: PlaySession, fact: Fact, text: string) => {
    session.advance(session.nowMs + LONGEST_SCENE_MS, () => fact(session));
    if (!fact(session)) throw new Error(`the story ${story.id} does not show this: ${text}`);
    session.advance(Math.ceil(session.nowMs) + LINGER_MS);
    return session.nowMs;
  };
  for (const part of [...story.scenes, story.question]) {
    const before = part.anew ? undefined : clips.at(part.back ?? -1);
    const own = parsePlaygroundOptions(`${story.options}&${part.options ?? ''}`);
    const session = new PlaySession({ ...own, moves: before?.options.moves ?? [] }, before?.toMs);
    if (before === undefined && story.opens) reach(session, story.opens, 'its beginning');
    const { options, nowMs: fromMs } = session.play(part.moves ?? []);
    const toMs = 'until' in part ? reach(session, part.until, part.text) : Number.POSITIVE_INFINITY;
    clips.push({ options, fromMs, toMs });
  }
  return clips;
}

/** Only what happens after a question has begun answers it. A move before that changes the question itself. */
export function judgeAnswer(
  question: Question,
  { options, fromMs }: Clip,
  session: PlaySession,
): 'open' | 'missed' | 'solved' {
  const { moves: given = [] } = options;
  const { moves = [] } = session.options;
  const isIntact =
    given.every((move, at) => move === moves[at]) && (moves[given.length]?.atMs ?? fromMs) >= fromMs;
  if (!isIntact) return 'missed';
  if (session.nowMs < fromMs) return 'open';
  const made = moves.slice(given.length).filter(({ atMs }) => atMs <= session.nowMs);
  if (made.some((move) => question.forbids?.(move))) return 'missed';
  if (question.isSolved(session)) return 'solved';
  return session.run.isOver || question.isMissed?.(session) ? 'missed' : 'open';
}
