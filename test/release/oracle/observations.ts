/** Reads an app's outputs, kept values and dead letters, as a user does. */

import type { App } from 'threadkeeper';
import { propertiesOf } from '../../../core/kit/properties.ts';
import type { Definition } from './plan.ts';
import { OUTPUTS } from './random-steps.ts';

/** Together they reach every partition of `OUTPUTS`. */
const MARK_KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];
const MARK = 'end of move';

export interface Observation {
  readonly definition: string;
  readonly kind: 'output' | 'discard' | 'kept value' | 'dead letter' | 'count';
  /** Such as a key in a topic. */
  readonly subject: string;
  /** After which move it was there, from 1. */
  readonly move: number;
  /** For an event, its attributes and its data. */
  readonly fields: Readonly<Record<string, unknown>>;
  /** Its place among the others of its subject and move is not defined. */
  readonly isUnordered?: boolean;
}

export async function readStates(app: App, { name, keeps }: Definition, move: number): Promise<Observation[]> {
  const seen: Observation[] = [];
  for await (const { key, state } of keeps ? app.states(name) : []) {
    const fields = { states: state, stateOf: await app.stateOf(name, key) };
    seen.push({ definition: name, kind: 'kept value', subject: `of ${key}`, move, fields });
  }
  return seen;
}

/** Of a message, it takes the step and the user's own words, which the functions put in `<<` and `>>`. */
export async function readLetters(app: App, { name }: Definition, move: number): Promise<Observation[]> {
  return (await app.deadLetters(name)).map(({ event, pipeline, topic, partition, offset, attempts, cause }) => {
    const [step, words] = [/step ([\w.-]+)/, /<<(.*?)>>/].map((pattern) => pattern.exec(cause.message)?.[1]);
    const attributes = propertiesOf(event);
    const fields = { ...attributes, letter: { pipeline, attempts, step, words }, place: [topic, partition, offset] };
    const subject = `of ${attributes.partitionkey ?? 'no key'}`;
    return { definition: name, kind: 'dead letter', subject, move, fields, isUnordered: true };
  });
}

/** The marks tell later which move has caused an output, and where a partition ends. */
export async function markOutputs(app: App, move: number): Promise<void> {
  const marks = MARK_KEYS.map((partitionkey) => ({ type: MARK, partitionkey, data: move }));
  await Promise.all(Object.keys(OUTPUTS).map((topic) => app.publish(topic, marks)));
}

export async function readOutputs(app: App, all: readonly Definition[], lastMove: number): Promise<Observation[]> {
  const topics = Object.entries(OUTPUTS).map(([topic, partitions]) => ({ topic, partitions, lastMove }));
  return (await Promise.all(topics.map((topic) => readTopic(app, all, topic)))).flat();
}

async function readTopic(
  app: App,
  all: readonly Definition[],
  { topic, partitions, lastMove }: { topic: string; partitions: number; lastMove: number },
): Promise<Observation[]> {
  const seen: Observation[] = [];
  const moves = new Map<number, number>();
  let lastMarks = 0;
  for await (const { event, partition, key } of await app.consumer(topic, { group: 'oracle' })) {
    if (event.type === MARK) {
      moves.set(partition, Number(event.data));
      if (event.data === lastMove && ++lastMarks === MARK_KEYS.length) break;
      continue;
    }
    const owner = all.find(({ name }) => event.source.endsWith(`/${name}`));
    // Only the values of one input partition have an order.
    const origin = owner?.isSpread && event.firstkey !== undefined ? `, first of ${event.firstkey}` : '';
    seen.push({
      definition: owner?.name ?? event.source,
      kind: topic === 'discards' ? 'discard' : 'output',
      subject: `of ${key ?? 'no key'} in ${topic}${origin}`,
      move: (moves.get(partition) ?? 0) + 1,
      fields: { ...event, ...(key !== null && { partition }) },
      isUnordered: key === null && partitions > 1,
    });
  }
  if (moves.size < partitions) throw new Error(`the marks miss a partition of ${topic}: add a key to MARK_KEYS`);
  return seen;
}
