/** The intended differences between each release and this build. Each is one line, with its reason. */

import { type Version, versionsFrom } from '../../support/releases.ts';
import type { Observation } from './observations.ts';
import type { Definition } from './plan.ts';

export type Intended = readonly [
  where: (definition: Definition, observation: Observation) => boolean,
  /** The fields that may differ there. With `all`, such observations are not compared, and with `order`, only that may differ. */
  fields: readonly string[] | 'all' | 'order',
  reason: string,
];

type Where = Intended[0];

const events: Where = (_, { kind }) => kind === 'output' || kind === 'discard' || kind === 'dead letter';
const counts: Where = (_, { kind }) => kind === 'count';
const work: Where = (_, { kind }) => kind === 'step count' || kind === 'call count';
const callsOfLarge: Where = ({ size }, { kind }) => size > 1 && kind === 'call count';
const discards: Where = (_, { kind }) => kind === 'discard';
const letters: Where = (_, { kind }) => kind === 'dead letter';
const mergedLetters: Where = ({ isMerged }, { kind }) => isMerged && kind === 'dead letter';
const retimedLetters: Where = (definition, seen) =>
  mergedLetters(definition, seen) &&
  definition.inputs.some(({ topic, hasOwnTime }) => hasOwnTime && String(seen.fields.id).startsWith(`${topic}.`));
const keylessBesideRows: Where = ({ steps }, { kind, fields }) =>
  kind === 'discard' && fields.discardcause === 'no-key' && steps.some(({ calls: [[method]] }) => method === 'lookup');

/** An entry for a release also holds for the earlier ones. */
const INTENDED: Partial<Record<Version, readonly Intended[]>> = {
  '0.1.3': [
    [events, ['emitid'], 'it names a commit, which depends on the batches'],
    [callsOfLarge, 'all', 'with a large entry in the state, the end of a batch decides which events run again'],
  ],
  '0.1.2': [
    [counts, ['retried', 'withoutRow'], 'a definition was several pipelines'],
    [work, 'all', 'a definition was several pipelines'],
    [discards, ['streamrank'], "it is the engine's own note"],
    [letters, ['streaminput', 'streamtime', 'streamrank', 'streamresume', 'streamtimer'], "the engine's own notes"],
    [mergedLetters, ['place'], 'a letter may name the input, and not the merged copy'],
    [retimedLetters, ['time'], "the merged copy has the value's time in place of the event's"],
    [keylessBesideRows, 'order', "a table's rows are read ahead of the other inputs"],
  ],
};

export function intendedFrom(version: Version): readonly Intended[] {
  return versionsFrom(version).flatMap((one) => INTENDED[one] ?? []);
}
