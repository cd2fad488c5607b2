/**
 * The open dead letters of a pipeline that several processes share. Memory has only those of this process, and keeps those that another
 * has redriven. So they are read from their topic, and compared with the offsets of `<pipeline>.redrive`.
 *
 * It does not join that group, which would take partitions away from a redrive. A call reads only what is new.
 */

import type { DeadLetter } from '../../../../core/events/contracts.ts';
import { parseOffset } from '../../../../core/events/groups/group-state.ts';
import type { GroupPosition } from '../../../../core/events/groups/offset-tracker.ts';
import { deadLetterIn } from '../../../../core/events/results/dead-letter.ts';
import type { FollowPosition } from '../../../../core/hooks/followed-topic.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { BROKERS_PATH, brokerGroupsPath } from '../../../events/topics.ts';
import {
  countSetAside,
  DEAD_LETTERS_MAX,
  type LetterCounts,
} from '../../../pipelines/event-path/dead-letters/dead-letters.ts';
import type { PipelinesHost } from '../health/pipelines-host.ts';
import { endOf, readBetween } from '../observers/external-reads.ts';

interface Found {
  readonly partition: number;
  readonly offset: number;
  readonly letter: DeadLetter;
}

interface Reading {
  readonly queue: SerialQueue;
  /** A read that has not begun, which callers share. */
  next: Promise<readonly DeadLetter[]> | null;
  end: FollowPosition | null;
  found: readonly Found[];
  /** How many open dead letters did not fit into `found`, and the offsets at which they were counted. */
  older: { readonly count: number; readonly setAside: number; readonly positions: string };
}

export class SharedLetters {
  readonly #host: PipelinesHost;
  readonly #znodes: EventZnodes;
  readonly #readings = new Map<string, Reading>();

  constructor(host: PipelinesHost, znodes: EventZnodes) {
    this.#host = host;
    this.#znodes = znodes;
  }

  /** The last 1000 of one pipeline or of each, oldest first. @throws RangeError for an unknown pipeline; Error if Kafka does not respond */
  async list(pipeline?: string): Promise<readonly DeadLetter[]> {
    const { pipelines } = this.#host;
    if (pipeline === undefined)
      return (await Promise.all(pipelines.config.pipelines.map(({ name }) => this.list(name)))).flat();
    const storedName = pipelines.storedNameOf(pipeline);
    const reading = this.#readings.get(storedName) ?? {
      queue: new SerialQueue(),
      next: null,
      end: null,
      found: [],
      older: { count: 0, setAside: 0, positions: '' },
    };
    this.#readings.set(storedName, reading);
    reading.next ??= reading.queue.run(() => {
      reading.next = null;
      return this.#read(pipeline, reading);
    });
    return await reading.next;
  }

  /** How many are open, also beyond those of `list`. */
  async count(pipeline: string): Promise<LetterCounts> {
    const letters = await this.list(pipeline);
    const { count = 0, setAside = 0 } = this.#readings.get(this.#host.pipelines.storedNameOf(pipeline))?.older ?? {};
    return { open: letters.length + count, setAside: countSetAside(letters) + setAside };
  }

  async #read(pipeline: string, reading: Reading): Promise<readonly DeadLetter[]> {
    const { pipelines } = this.#host;
    await pipelines.maintenance.untilRecalled();
    const topic = await pipelines.lettersTopicOf(pipeline);
    const external = topic?.propagator.external;
    if (topic === null || external === undefined) return pipelines.deadLetters(pipeline);
    const { storedName, formerNames = [] } = pipelines.config.pipelines.find(({ name }) => name === pipeline) ?? {};
    const end = await endOf(external);
    const positions = await this.#positionsOf(`${storedName}.redrive/${topic.name}`, end);
    const isOpen = ({ partition, offset }: Omit<Found, 'letter'>): boolean => {
      const { offset: next = 0, ahead = [] } = positions[partition] ?? {};
      return offset >= next && !ahead.some(([first, after]) => offset >= first && offset < after);
    };
    // After a redrive, it is unknown which of the older ones are left.
    const isValid =
      reading.end?.topicId === end.topicId &&
      (reading.older.count === 0 || reading.older.positions === JSON.stringify(positions));
    let { count, setAside } = isValid ? reading.older : { count: 0, setAside: 0 };
    const from = positions.map(({ offset }, at) => Math.max(offset, (isValid && reading.end?.offsets[at]) || 0));
    const found = isValid ? reading.found.filter(isOpen) : [];
    for await (const deliveries of readBetween(external, from, end)) {
      for (const { partition, offset, event } of deliveries.filter(isOpen)) {
        const letter = deadLetterIn(event);
        if (letter !== null && [pipeline, ...formerNames].includes(letter.pipeline))
          found.push({ partition, offset, letter });
      }
      found.sort((a, b) => Date.parse(a.letter.time) - Date.parse(b.letter.time));
      const older = found.splice(0, found.length - DEAD_LETTERS_MAX).map(({ letter }) => letter);
      count += older.length;
      setAside += countSetAside(older);
    }
    [reading.end, reading.found] = [end, found];
    reading.older = { count, setAside, positions: JSON.stringify(positions) };
    return found.map(({ letter }) => letter);
  }

  /** A topic's id is unique across clusters. */
  async #positionsOf(place: string, { topicId, offsets }: FollowPosition): Promise<readonly GroupPosition[]> {
    const positions: GroupPosition[] = offsets.map(() => ({ offset: 0, ahead: [] }));
    for (const cluster of await this.#znodes.children(BROKERS_PATH)) {
      const paths = offsets.map((_, partition) => `${brokerGroupsPath(`${cluster}/${topicId}`)}/${place}/${partition}`);
      for (const [at, znode] of (await this.#znodes.readMany(paths)).entries())
        if (znode !== null) positions[at] = parseOffset(paths[at] ?? '', znode.data);
    }
    return positions;
  }
}
