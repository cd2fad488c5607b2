/** The kinds of stories. Each has its own row of seeds, so a change to one shifts no story of another. */

import type { Story } from './contracts.ts';
import { storyOf } from './story.ts';
import {
  DEFINITION_KINDS,
  definitionStoryOf,
  GRAPH_KINDS,
  GROWTH_KINDS,
  graphStoryOf,
  growthStoryOf,
  STREAM_KINDS,
  streamStoryOf,
} from './streams/stories.ts';
import { STEP_KINDS } from './tables.ts';

export interface Family {
  /** Those of run.ts that choose it. */
  readonly flags: readonly string[];
  /** The kinds of steps that its stories may have. */
  readonly kinds: readonly string[];
  storyOf(seed: number): Story;
}

export const FAMILIES = {
  app: { flags: [], kinds: Object.keys(STEP_KINDS), storyOf },
  streams: { flags: ['--streams'], kinds: STREAM_KINDS, storyOf: streamStoryOf },
  graphs: { flags: ['--graphs'], kinds: GRAPH_KINDS, storyOf: graphStoryOf },
  growths: { flags: ['--growths'], kinds: GROWTH_KINDS, storyOf: growthStoryOf },
  definitions: { flags: ['--definitions'], kinds: DEFINITION_KINDS, storyOf: definitionStoryOf },
} as const satisfies Record<string, Family>;

/** The same stories, with `hold: false` in every window and join. Many have to fail, or they prove nothing about the hold. */
export function withoutHold(family: Family): Family {
  return {
    ...family,
    flags: [...family.flags, '--no-hold'],
    storyOf(seed) {
      const { mix, ...story } = family.storyOf(seed);
      return { ...story, mix: { ...mix, ...(mix.streams && { streams: { ...mix.streams, holds: false } }) } };
    },
  };
}
