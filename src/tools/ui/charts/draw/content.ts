import { groups } from 'd3-array';
import { baseName } from '../../../../core/runtime/introspection/labels.ts';
import type {
  ActionKind,
  ChartModel,
  StateModel,
  TransitionModel,
} from '../../../../core/runtime/introspection/model.ts';
import type { Point } from './geometry.ts';
import { type Block, balanced, flow, stack, type TextRole, type TextSpan, words } from './text.ts';

/** Arranges the text in the boxes of states and on arrows. */

/** A row of a box or label: a block of text, and the transitions that it describes. */
type Row = { readonly block: Block; readonly transitions: readonly TransitionModel[] };

/** A row with its position. */
export type Placed = Point & Row;

/** The content of a box. `rules` are the vertical positions of separating lines. */
export type BoxContent = {
  readonly width: number;
  readonly height: number;
  readonly placed: readonly Placed[];
  readonly rules: readonly number[];
};

/** The distance between the border of a box and its text, in pixels. */
const PADDING = 10;
/** The distances between two rows, and between two columns of rows. */
const ROW_GAP = 4;
const COLUMN_GAP = 26;
/** The indentation of a row's second line. */
const INDENT = 14;
/** The least width of a column. */
const COLUMN_WIDTH = 250;

/** A box without inner states that is taller than this, in pixels, gets two columns. */
const TALL = 300;
/** The greatest width of a description, because longer lines are hard to read. */
const NOTE_WIDTH = 560;

/** The diameter of the circle for a history state. */
const HISTORY_SIZE = 28;

export const ROLES: { readonly [kind in ActionKind]: TextRole } = {
  'updates the context': 'update',
  'emits effects': 'effect',
  'is not implemented here': 'words',
};

/** Creates the functions that write the texts of one chart. */
export function writer({ actions, isOverview }: Pick<ChartModel, 'actions' | 'isOverview'>) {
  const kinds = new Map(actions.map(({ name, kind }) => [name, kind]));

  /** `/ update, ›effect`, in the order of execution. */
  function actionWords(names: readonly string[]): TextSpan[][] {
    return names.map((name, index) => {
      const kind = kinds.get(baseName(name)) ?? 'is not implemented here';
      const span: TextSpan = { role: ROLES[kind], text: kind === 'emits effects' ? `›${name}` : name };
      const before: TextSpan[] = index === 0 ? [{ role: 'mark', text: '/ ' }] : [];
      const after: TextSpan[] = index === names.length - 1 ? [] : [{ role: 'mark', text: ',' }];
      return [...before, span, ...after];
    });
  }

  function transitionWords(event: readonly TextSpan[][], transition: TransitionModel): TextSpan[][] {
    return [
      ...event,
      ...conditionWords(transition),
      ...targetWords(transition),
      ...actionWords(transition.actions),
    ];
  }

  /** The label of an arrow, with a row for each of its transitions. */
  function label(transitions: readonly TransitionModel[], maxWidth: number): BoxContent {
    const rows = transitions.map((transition) => ({
      block: flow(transitionWords(eventWords(transition), transition), maxWidth, INDENT),
      transitions: [transition],
    }));
    return columns(rows, 2, 0, 1, { padding: 6 });
  }

  /** The rows for everything that happens without leaving the state: entry and exit actions, and event handlers. */
  function rowsOf(state: StateModel, maxWidth: number): Row[] {
    const { entry, exit, transitions, invoked, tags } = state;
    const row = (parts: readonly (readonly TextSpan[])[], about: readonly TransitionModel[]): Row => ({
      block: flow(parts, maxWidth, INDENT),
      transitions: about,
    });
    const keyword = (text: string): TextSpan[] => [{ role: 'mark', text }];
    const listed = (names: readonly string[]): TextSpan[][] =>
      names.map((text, index) => [{ role: 'words', text: index === names.length - 1 ? text : `${text},` }]);
    const own = [
      ...(tags.length === 0 ? [] : [row([keyword('tags'), ...listed(tags)], [])]),
      ...(invoked.length === 0 ? [] : [row([keyword('invoke'), ...listed(invoked)], [])]),
      ...(entry.length === 0 ? [] : [row([keyword('entry'), ...actionWords(entry)], [])]),
      ...(exit.length === 0 ? [] : [row([keyword('exit'), ...actionWords(exit)], [])]),
    ];
    const handlers = alike(transitions.filter(({ targets }) => targets.length === 0)).map((group) => {
      const [first] = group as [TransitionModel, ...TransitionModel[]];
      const events = group.map((transition, index) => [
        ...eventWord(transition),
        ...(index === group.length - 1 ? [] : [{ role: 'mark', text: ',' } as const]),
      ]);
      const isIgnored = first.actions.length === 0 && first.guard === null && first.leadsTo === undefined;
      if (!isIgnored) return row(transitionWords(events, first), group);
      return row([keyword(first.index === 0 ? 'ignores' : 'otherwise ignores'), ...events], group);
    });
    return [...own, ...handlers];
  }

  /** The box of a state, with its name, its description and its rows. A box that would be too tall is made wider. */
  function box(state: StateModel, maxWidth: number): BoxContent {
    if (state.type === 'history') {
      const block = flow(words('name', state.isDeep ? 'H*' : 'H'), maxWidth);
      const placed = [{ x: (HISTORY_SIZE - block.width) / 2, y: 6, block, transitions: [] }];
      return { width: HISTORY_SIZE, height: HISTORY_SIZE, placed, rules: [] };
    }
    const content = boxWithin(state, maxWidth);
    const isTall = state.children.length === 0 && content.height > TALL;
    return isTall ? boxWithin(state, 2 * COLUMN_WIDTH + COLUMN_GAP + 2 * PADDING) : content;
  }

  /** Arranges the rows in as many columns as fit. */
  function boxWithin(state: StateModel, maxWidth: number): BoxContent {
    const inner = maxWidth - 2 * PADDING;
    const name = words('name', state.key);
    const note = words('note', state.description);
    const title =
      isOverview && state.children.length > 0
        ? flow([...name, ...note], inner)
        : stack([flow(name, inner), balanced(note, Math.min(inner, NOTE_WIDTH))]);
    const count = Math.max(1, Math.floor((inner + COLUMN_GAP) / (COLUMN_WIDTH + COLUMN_GAP)));
    const columnWidth = (inner - (count - 1) * COLUMN_GAP) / count;
    const rows = rowsOf(state, columnWidth);
    const head: Placed = { x: PADDING, y: PADDING - 2, block: title, transitions: [] };
    const top = title.height === 0 ? 0 : head.y + title.height + 8;
    if (rows.length === 0) {
      return { width: title.width + 2 * PADDING, height: top + 2, placed: [head], rules: [] };
    }
    const body = columns(rows, top + 6, columnWidth, count, { padding: PADDING });
    return {
      width: Math.max(title.width + 2 * PADDING, body.width),
      height: body.height,
      placed: [head, ...body.placed],
      rules: title.height === 0 ? [] : [top],
    };
  }

  return { box, label };
}

/** The name of the guard; `else` if there is none, but an earlier transition for the event has one. */
function conditionWords({ guard, index, words: said }: TransitionModel): TextSpan[][] {
  if (said !== undefined) return [];
  if (guard !== null) return [[{ role: 'guard', text: `[${guard}]` }]];
  return index === 0 ? [] : [[{ role: 'mark', text: '[else]' }]];
}

function targetWords({ leadsTo, reenters, words: said }: TransitionModel): TextSpan[][] {
  const target: TextSpan[][] = leadsTo === undefined ? [] : [[{ role: 'words', text: `→ ${leadsTo}` }]];
  return reenters && said === undefined ? [...target, [{ role: 'mark', text: '(reenter)' }]] : target;
}

/** The first words of an arrow's label: the event, or the text from an overview, which may be broken into lines. */
function eventWords(transition: TransitionModel): TextSpan[][] {
  return transition.words === undefined ? [eventWord(transition)] : words('words', transition.words);
}

/** Events that a caller sends are bold, and those that XState makes are not. */
function eventWord({ event, label }: TransitionModel): TextSpan[] {
  return [{ role: event === label ? 'event' : 'words', text: label }];
}

/** Groups transitions that do the same for different events, if each is the only one for its event. */
function alike(transitions: readonly TransitionModel[]): TransitionModel[][] {
  return groups(transitions, ({ event, index, guard, actions, leadsTo, reenters }) => {
    const isOnly = transitions.filter((other) => other.event === event).length === 1;
    return JSON.stringify([guard ?? index > 0, actions, leadsTo, reenters, isOnly ? '' : event]);
  }).map(([, group]) => group);
}

/** Arranges rows, from `top` on, in columns of about the same height. */
function columns(
  rows: readonly Row[],
  top: number,
  columnWidth: number,
  count: number,
  { padding }: { readonly padding: number },
): BoxContent {
  const total = rows.reduce((sum, { block }) => sum + block.height + ROW_GAP, 0);
  const placed: Placed[] = [];
  let column = 0;
  let y = 0;
  let [width, height] = [0, 0];
  for (const { block, transitions } of rows) {
    const share = total / count;
    if (y > 0 && column < count - 1 && y + block.height / 2 > share) {
      column += 1;
      y = 0;
    }
    const x = padding + column * (columnWidth + COLUMN_GAP);
    placed.push({ x, y: top + y, block, transitions });
    y += block.height + ROW_GAP;
    width = Math.max(width, x + block.width + padding);
    height = Math.max(height, y - ROW_GAP);
  }
  return { width, height: top + height + padding - 3, placed, rules: [] };
}
