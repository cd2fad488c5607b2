/** A topic of our event log as one side of a move. */

import { eventOfRecord } from '../../../core/events/envelope/passed-record.ts';
import { parseOffset } from '../../../core/events/groups/group-state.ts';
import { isPositionEvent } from '../../../core/events/groups/position-note.ts';
import type { RecordAtOffset } from '../../../core/events/move/moved-records.ts';
import { checkName, offsetPath, stateTopicOf } from '../../../core/events/topics/names.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { readPiece } from '../topics/consume/topic-reader.ts';
import type { EventLog } from '../topics/event-log.ts';
import type { TopicIntake } from '../topics/produce/topic-intake.ts';
import type { TopicLog } from '../topics/topic-log.ts';
import { type CopiedRecords, HAS_MEMBERS, type MovedGroup, type MoveSide, type MoveTarget } from './move-sides.ts';

const READ_BYTES = 256 << 10;

export class LogTopic implements MoveSide {
  readonly name: string;
  readonly id: string;
  readonly settings: MoveSide['settings'];
  readonly #log: EventLog;
  readonly #topic: TopicLog;
  /** The partitions in which a scan has passed an accepted loss. */
  readonly #damaged = new Set<number>();

  constructor(log: EventLog, topic: TopicLog) {
    this.#log = log;
    this.#topic = topic;
    this.name = `topic ${topic.name}`;
    this.id = topic.id;
    this.settings = topic.settings;
  }

  async countPartitions(): Promise<number> {
    return this.#topic.partitions.length;
  }

  async ends(): Promise<readonly number[]> {
    return await Promise.all(this.#topic.partitions.map(async (one) => (await one.visibleEnd()) ?? one.highWater));
  }

  async startOf(partition: number): Promise<number> {
    return this.#topic.partition(partition).start;
  }

  /** @throws Error for an event that does not read any more, unless its loss was accepted: a copy without it would not be one */
  async *scan(partition: number, from: number, end: number): AsyncGenerator<readonly RecordAtOffset[]> {
    // Position notes mean nothing in another log. The groups' offsets carry them.
    const isState = this.#topic.name.endsWith(stateTopicOf(''));
    for (let at = from; at < end;) {
      const { events, next, problems, isAccepted } = await readPiece(
        this.#topic.partition(partition),
        { from: at, bytesMax: READ_BYTES },
        (logged) =>
          isState && isPositionEvent(logged.event())
            ? null
            : { offset: logged.offset, timeMs: logged.timeMs, record: logged.record(), origin: null },
      );
      if (problems.length > 0 && isAccepted !== true)
        throw new Error(`${this.name} cannot be read whole: ${problems.join('; ')}`);
      if (problems.length > 0) this.#damaged.add(partition);
      yield events.flatMap((one) => (one !== null && one.offset < end ? one : []));
      at = next;
    }
  }

  /** Retention, a restore and damage leave gaps too. */
  mayHaveErased(partition: number, offset: number): boolean {
    const { start, jumps } = this.#topic.partition(partition);
    return offset >= start && jumps.count(offset, offset + 1) === 1 && !this.#damaged.has(partition);
  }

  async hasOpenTransaction(): Promise<boolean> {
    const open = await Promise.all(this.#topic.partitions.map((one) => one.hasUndecided()));
    return this.#topic.writes > 0 || open.includes(true);
  }

  async groups(): Promise<readonly MovedGroup[]> {
    const { name, partitions } = this.#topic;
    await this.#log.saveOffsets(name);
    const groups = (await this.#log.groups(name)).map(async ({ group }) => {
      const paths = partitions.map(({ index }) => offsetPath(group, name, index));
      const found = await this.#log.znodes.readMany(paths);
      const positions = paths.map((path, partition) => {
        const data = found[partition]?.data;
        if (data === undefined) return null;
        const { offset, ahead } = parseOffset(path, data);
        return { offset, ahead };
      });
      return { group, positions };
    });
    return await Promise.all(groups);
  }

  async hasMembers(group: string): Promise<boolean> {
    return (await this.#log.groups(this.#topic.name)).some((one) => one.group === group && one.members > 0);
  }
}

export class LogTarget extends LogTopic implements MoveTarget {
  readonly batchBytesMax = null;
  readonly #log: EventLog;
  readonly #intake: TopicIntake;
  /** The name of the source topic, for events that refer to their position. */
  readonly #from: string;

  constructor(log: EventLog, intake: TopicIntake, from: string) {
    super(log, intake.topic);
    this.#log = log;
    this.#intake = intake;
    this.#from = from;
  }

  get places(): readonly number[] {
    return this.#intake.places;
  }

  /** Others may use the topic from now on. Idempotent. */
  close(): void {
    this.#intake.close();
  }

  async append(copied: readonly CopiedRecords[]): Promise<void> {
    await this.#intake.append(
      copied.map(({ partition, records }) => ({
        partition,
        events: records.map(({ record, offset, timeMs }) =>
          eventOfRecord(record, { topic: this.#from, partition, offset, timeMs }),
        ),
        timesMs: records.map(({ timeMs }) => timeMs),
        next: (records.at(-1)?.offset ?? -1) + 1,
      })),
    );
  }

  async setOffsets({ group, positions }: MovedGroup): Promise<string | null> {
    const topic = this.#intake.topic.name;
    try {
      checkName('group', group);
    } catch (error) {
      return messageOf(error);
    }
    if (await this.hasMembers(group)) return HAS_MEMBERS;
    await this.#log.continueAt(topic, group, positions);
    return null;
  }
}
