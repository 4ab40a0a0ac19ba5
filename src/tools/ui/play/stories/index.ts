import { oneOf } from '../../../../core/util/usage.ts';
import { clocks } from './clocks.ts';
import { election } from './election.ts';
import { minority } from './minority.ts';
import { staleRead } from './stale-read.ts';
import type { Story } from './story.ts';
import { survival } from './survival.ts';
import { vote } from './vote.ts';

/** All stories, in the order in which a newcomer should read them. */
export const STORIES: readonly Story[] = [election, survival, minority, staleRead, clocks, vote];

/** @throws UsageError that lists the stories, if none has this id */
export function storyNamed(text: string): Story {
  const ids = STORIES.map(({ id }) => id);
  return STORIES[ids.indexOf(oneOf('--story', text, ids))]!;
}
