/** The intended differences between the release and this build. Each is one line, with its reason. */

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
const discards: Where = (_, { kind }) => kind === 'discard';
const letters: Where = (_, { kind }) => kind === 'dead letter';
const mergedLetters: Where = ({ isMerged }, { kind }) => isMerged && kind === 'dead letter';
const retimedLetters: Where = (definition, seen) =>
  mergedLetters(definition, seen) &&
  definition.inputs.some(({ topic, hasOwnTime }) => hasOwnTime && String(seen.fields.id).startsWith(`${topic}.`));
const keylessBesideRows: Where = ({ steps }, { kind, fields }) =>
  kind === 'discard' && fields.discardcause === 'no-key' && steps.some(({ calls: [[method]] }) => method === 'lookup');

export const INTENDED: readonly Intended[] = [
  [events, ['emitid'], 'it names a commit, which depends on the batches'],
  [discards, ['streamrank'], "it is the engine's own note"],
  [letters, ['streaminput', 'streamtime', 'streamrank', 'streamresume', 'streamtimer'], "the engine's own notes"],
  [mergedLetters, ['place'], 'a letter may name the input, and not the merged copy'],
  [retimedLetters, ['time'], "the merged copy has the value's time in place of the event's"],
  [keylessBesideRows, 'order', "a table's rows are read ahead of the other inputs"],
];
