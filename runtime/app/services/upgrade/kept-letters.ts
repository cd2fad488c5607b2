/** Gives a stream the dead letters of its pipeline `<name>.handler`, and then removes that pipeline. */

import type { DeadLetter, Delivery } from '../../../../core/events/contracts.ts';
import { isRecord } from '../../../../core/events/envelope/envelope.ts';
import { hasName, isInspectable, type TopicPlace } from '../../../../core/events/plan/catalog.ts';
import { handlerPipelineOf } from '../../../../core/events/plan/config-shape.ts';
import { deadLetterIn } from '../../../../core/events/results/dead-letter.ts';
import { deadLetterTopicOf } from '../../../../core/events/topics/names.ts';
import { changeMoves } from '../../../events/moves.ts';
import type { TopicEvents } from '../../../pipelines/base/effects/transaction.ts';
import { DeadLetters } from '../../../pipelines/event-path/dead-letters/dead-letters.ts';
import { lettersTopicOf } from '../../../pipelines/lifecycle/make-pipeline.ts';
import { CATALOG_PATH } from '../catalog/catalog-znodes.ts';
import { deleteLeftovers, ownTopicsOf } from '../catalog/leftovers.ts';
import { leftEventsIn } from '../catalog/old-left-events.ts';
import type { Conversion, ConversionStep, StoredStream } from './conversion-step.ts';
import { oldKeepEntryOf } from './old-keep.ts';

const PIECE = { letters: 100, chars: 1 << 19 };
const RESUME_ATTRIBUTE = 'streamresume';

export const LETTERS_STEP: ConversionStep = {
  name: 'letters',
  doing: 'the dead letters of its kept values are moved',
  isNeeded: (stored) => oldKeepEntryOf(stored) !== undefined,
  async run(conversion) {
    const { config, services, znodes } = conversion;
    const name = handlerPipelineOf(config.storedName);
    await moveLetters(conversion);
    if (services.pauses.has(name))
      services.seams.log.warn(`the pause of ${name} no longer stops its values. To stop them, pause ${config.name}`);
    await znodes.removeTree(`${CATALOG_PATH}/${name}`);
  },
};

/** Collects dead letters for one commit. A redrive of each continues at the step `keep`, as for those that it makes itself. */
export class KeepLetters {
  chars = 0;
  readonly #conversion: Conversion;
  readonly #letters: DeadLetters;
  readonly #collected: { readonly letter: DeadLetter; readonly isNew: boolean }[] = [];

  constructor(conversion: Conversion) {
    const { checked, config, services } = conversion;
    const { hooks, topics, seams } = services;
    const topic = lettersTopicOf(checked, services);
    this.#conversion = conversion;
    this.#letters = new DeadLetters({ pipeline: config.storedName, hooks, topics, seams, topic });
  }

  get count(): number {
    return this.#collected.length;
  }

  /** The log and the hook `deadLettered` get it after the commit. */
  addNew(letter: DeadLetter): void {
    this.add(letter, { isNew: true });
  }

  add(old: DeadLetter, { isNew = false } = {}): void {
    const { storedName: pipeline, topic } = this.#conversion.config;
    // A value that cannot be nested is stored as text.
    const given = typeof old.event === 'string' && old.event.startsWith('{') ? JSON.parse(old.event) : old.event;
    const event = isRecord(given) ? { ...given, [RESUME_ATTRIBUTE]: `${pipeline}/keep` } : given;
    const { keepsPartition: _, replyId: __, ...rest } = old;
    const letter = { ...rest, pipeline, topic, partition: 0, offset: null, event };
    this.#collected.push({ letter, isNew });
    this.chars += JSON.stringify(letter).length;
  }

  /** @param others  what else the commit writes */
  async commit(reached: unknown, others: readonly TopicEvents[] = []): Promise<void> {
    const collected = this.#collected.splice(0);
    const all = collected.map(({ letter }) => letter);
    const own = all.length === 0 ? [] : await this.#letters.forTransaction(all, this.#conversion.services.draining);
    this.chars = 0;
    await this.#conversion.commit({ publishes: [...others, ...own], reached });
    for (const { letter, isNew } of collected) if (isNew) this.#letters.add(letter);
  }
}

async function moveLetters(conversion: Conversion): Promise<void> {
  const { config } = conversion;
  const entry = oldKeepEntryOf(conversion);
  if (entry === undefined) return;
  const own = { topic: deadLetterTopicOf(entry.storedName), propagator: config.propagator.use };
  const place = (entry.place ?? entry.earlier.at(-1))?.letters ?? own;
  if (!isInspectable(place)) return;
  const letters = new KeepLetters(conversion);
  const offsets = { ...(conversion.reached as Record<number, number>) };
  await readLeft(conversion, { place, group: `${entry.storedName}.redrive`, offsets }, async ({ event }) => {
    const letter = deadLetterIn(event);
    // Pipelines can share a topic for their dead letters.
    if (letter !== null && hasName(entry, letter.pipeline)) letters.add(letter);
    if (letters.count >= PIECE.letters || letters.chars >= PIECE.chars) await letters.commit(offsets);
  });
  if (letters.count > 0) await letters.commit(offsets);
}

interface LeftEvents {
  readonly place: TopicPlace;
  readonly group: string;
  /** By partition: where to continue. It is moved past each event before that is visited. */
  readonly offsets: Record<number, number>;
}

/** Visits the events that the group has not settled. */
export async function readLeft(
  { topics, znodes }: StoredStream,
  { place, group, offsets }: LeftEvents,
  visit: (delivery: Delivery) => Promise<void>,
): Promise<void> {
  await topics.use(place, async (topic) => {
    for await (const some of await leftEventsIn(znodes, topic, { group, offsets })) {
      for (const delivery of some) {
        offsets[delivery.partition] = delivery.offset + 1;
        await visit(delivery);
      }
    }
  });
}

/** Deletes the topics, groups and znodes of that pipeline, except the topics that something reads. */
export async function deleteOldKeep({ config, services, topics, znodes, entries }: StoredStream): Promise<void> {
  const name = handlerPipelineOf(config.storedName);
  // A deploy has removed `keep` in the middle of the conversion.
  if (entries.some(({ storedName }) => storedName === name)) return;
  const place = { topic: name, propagator: config.propagator.use, letters: null };
  const entry = { storedName: name, name, formerNames: [], topic: name, place: null, earlier: [] };
  const kept = new Set(ownTopicsOf(entry).filter((topic) => services.topics.get(topic) !== undefined));
  const letters = deadLetterTopicOf(name);
  if (await topics.hasOtherGroup({ ...place, topic: letters }, `${name}.redrive`)) kept.add(letters);
  await deleteLeftovers(topics, entry, { place, kept });
  const deleted = ownTopicsOf(entry).filter((topic) => !kept.has(topic));
  await changeMoves(znodes, (all) => new Map([...all].filter(([topic]) => !deleted.includes(topic))));
  await znodes.removeTree(`/threadkeeper/pipelines/${name}`);
}
