/** Reads an app's outputs, kept values, dead letters and counts, as a user does. */

import type { App, PipelineStatus } from 'threadkeeper';
import { propertiesOf } from '../../../core/kit/properties.ts';
import type { Definition } from './plan.ts';
import { OUTPUTS } from './random-ends.ts';
import { KEYS } from './random-events.ts';

/** Together they reach every partition of `OUTPUTS`. */
const MARK_KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];
const MARK = 'end of move';

export interface Observation {
  readonly definition: string;
  readonly kind:
    | 'output'
    | 'discard'
    | 'kept value'
    | 'past window'
    | 'dead letter'
    | 'count'
    | 'step count'
    | 'call count';
  /** Such as a key in a topic. */
  readonly subject: string;
  /** After which move it was there, from 1. */
  readonly move: number;
  /** For an event, its attributes and its data. */
  readonly fields: Readonly<Record<string, unknown>>;
  /** Its place among the others of its subject and move is not defined. */
  readonly isUnordered?: boolean;
}

export async function readStates(app: App, { name, tables }: Definition, move: number): Promise<Observation[]> {
  const seen: Observation[] = [];
  for (const { name: table, hasHistory } of tables) {
    const about = (key: string) => ({ definition: name, subject: `of ${key} in ${table}`, move });
    // A history may outlast its key's latest value.
    const keys = new Set(KEYS);
    for await (const { key, state } of app.states(table)) {
      keys.add(key);
      seen.push({
        ...about(key),
        kind: 'kept value',
        fields: { states: state, stateOf: await app.stateOf(table, key) },
      });
    }
    for (const key of hasHistory ? keys : [])
      for (const result of await app.historyOf(table, key))
        seen.push({ ...about(key), kind: 'past window', fields: { result } });
  }
  return seen;
}

/** What `status` has counted between these two, for the definition and for each step. */
export function readCounts({ name }: Definition, move: number, ...both: (readonly PipelineStatus[])[]): Observation[] {
  const [before = {}, after = {}] = both.map((statuses) => countsIn(statuses.find((one) => one.name === name)));
  return Object.entries(after).map(([subject, counts]) => {
    const added = Object.entries(counts).map(([what, count = 0]) => [what, count - (before[subject]?.[what] ?? 0)]);
    const fields = Object.fromEntries(added.filter(([, count]) => count !== 0));
    return { definition: name, kind: subject === 'in status' ? 'count' : 'step count', subject, move, fields };
  });
}

function countsIn(status: Partial<PipelineStatus> = {}): Record<string, Record<string, number | undefined>> {
  const { discarded, skipped, expired, deadLetters, retried, withoutRow, steps = [] } = status;
  const ofSteps = steps.map((step) => [`of ${step.name}`, { in: step.in, out: step.out, ...step.discarded }]);
  const whole = { ...discarded, skipped, expired, deadLetters, retried, withoutRow };
  return { 'in status': whole, ...Object.fromEntries(ofSteps) };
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
  for await (const { event, partition, key, ack } of await app.consumer(topic, { group: 'oracle', ack: 'manual' })) {
    void ack();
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
