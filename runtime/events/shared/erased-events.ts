/**
 * Hides erased keys in a topic at an external broker, whose records an erase cannot remove: from `read` and `query`, from a pipeline
 * that reads them again, as in a reprocess or a backfill, and from a move.
 *
 *     /threadkeeper/erased/<topic>           how many pages follow. Its version tells readers that one has changed
 *     /threadkeeper/erased/<topic>/<page>    a list of erases: salted hashes of the keys or their prefix, and where the topic ended
 *
 * The marks in a state topic (erase-marks.ts) last only until their pipeline has passed them. These last until retention has removed
 * the records, and a later erase takes their room.
 */

import { type CloudEvent, keyOf } from '../../../core/events/envelope/envelope.ts';
import type { KeySelection } from '../../../core/events/envelope/key-selection.ts';
import type { TopicExtent } from '../../../core/hooks/merge-access.ts';
import type { Propagator, ScannedEvents } from '../../../core/hooks/steps.ts';
import { retry } from '../../kit/retry.ts';
import { erasedKeyHash } from './erased-key-hash.ts';
import type { Seams } from './seams.ts';
import { jsonIn, updateJson, type Znodes } from './znodes.ts';

/** The type of an erase's tombstones. They are not hidden, because they delete the key's row in a reader that the erase left out. */
export const ERASED_EVENT = 'threadkeeper.erased';
const ERASED_PATH = '/threadkeeper/erased';
const HASHES_PER_ERASE = 2000;
const PAGE_CHARS_MAX = 200_000;

interface Erase extends TopicExtent {
  /** Absent for whole keys. */
  readonly prefixLength?: number | undefined;
  readonly hashes: readonly string[];
}

/** The erases of one topic, as plain data. */
export interface StoredErases {
  /** It changes with each erase. */
  readonly version: number;
  readonly erases: readonly Erase[];
  readonly topicId: string;
}

export type IsErased = (stored: { readonly event: CloudEvent; readonly offset: number }, partition: number) => boolean;

interface TopicLife {
  readonly topic: string;
  readonly topicId: string;
}

interface Place {
  readonly topic: string;
  readonly propagator: Pick<Propagator, 'bounds' | 'external'>;
  readonly znodes: Znodes;
  readonly seams: Seams;
}

export class ErasedEvents {
  readonly #place: Place;
  /** What this process has read of the pages. */
  #known: { readonly version: number; readonly topicId: string; readonly isErased: IsErased | null } | null = null;

  constructor(place: Place) {
    this.#place = place;
  }

  /** Hides what the topic has of these keys now. */
  async hide(keys: KeySelection, signal: AbortSignal): Promise<void> {
    const { propagator, znodes, seams: time } = this.#place;
    const { bounds } = propagator;
    if (bounds === undefined) return;
    const { topicId, ends } = await bounds.extent(signal);
    const starts = await Promise.all(ends.map((_, partition) => bounds.startOf(partition, signal)));
    const coversRecords = (one: TopicExtent) =>
      one.topicId === topicId && one.ends.some((end, partition) => end > (starts[partition] ?? 0));
    if (!coversRecords({ topicId, ends })) return;
    const all = (keys.prefix === null ? [...keys.listed] : [keys.prefix]).map((key) => erasedKeyHash(topicId + key));
    const update = (path: string, change: (value: unknown) => unknown) =>
      updateJson({ znodes, path, time, signal }, change);
    const needed = (value: unknown) => erasesIn(value).filter(coversRecords);
    let page = 0;
    for (let at = 0; at < all.length; at += HASHES_PER_ERASE) {
      const erase = { topicId, ends, prefixLength: keys.prefix?.length, hashes: all.slice(at, at + HASHES_PER_ERASE) };
      while (JSON.stringify(needed(await this.#readPage(page, signal))).length > PAGE_CHARS_MAX) page += 1;
      await update(this.#pathOf(page), (value) => [...needed(value), erase]);
    }
    await update(this.#pathOf(), (pages) => Math.max(Number(pages ?? 0), page + 1));
  }

  /** For the erases up to now. Null if none has covered the topic. */
  async check(signal: AbortSignal): Promise<IsErased | null> {
    const { bounds, external } = this.#place.propagator;
    const head = await this.#read(this.#pathOf(), signal);
    if (head === null || bounds === undefined) return null;
    const { topicId } = external?.listing?.address() ?? (await bounds.extent(signal));
    if (this.#known?.version === head.version && this.#known.topicId === topicId) return this.#known.isErased;
    const isErased = await readErased({ topic: this.#place.topic, topicId }, (path) => this.#read(path, signal));
    this.#known = { version: head.version, topicId, isErased };
    return isErased;
  }

  /** For a reader that keeps what it has read. Null if no erase has come since that version. */
  async since(version: number | null, signal: AbortSignal): Promise<StoredErases | null> {
    const { topic, propagator } = this.#place;
    const head = await this.#read(this.#pathOf(), signal);
    if (head === null || head.version === version || propagator.bounds === undefined) return null;
    const { topicId } = await propagator.bounds.extent(signal);
    const erases = await readErases({ topic, topicId }, (path) => this.#read(path, signal));
    return { version: head.version, erases, topicId };
  }

  async *skipIn(scan: AsyncIterable<ScannedEvents>, partition: number, signal: AbortSignal) {
    let checking: Promise<IsErased | null> | undefined;
    for await (const piece of scan) {
      if (piece.events.length > 0) checking ??= this.check(signal);
      const isErased = await checking;
      yield isErased ? { ...piece, events: piece.events.filter((one) => !isErased(one, partition)) } : piece;
    }
  }

  #pathOf(page?: number): string {
    return pathOf(this.#place.topic, page);
  }

  #read(path: string, signal: AbortSignal) {
    const { znodes, seams } = this.#place;
    return retry(() => znodes.read(path), { time: seams, signal });
  }

  async #readPage(page: number, signal: AbortSignal): Promise<unknown> {
    return jsonIn((await this.#read(this.#pathOf(page), signal))?.data ?? null);
  }
}

/** For the erases up to now. Null if none has covered this life of the topic. */
export async function readErased(life: TopicLife, read: Znodes['read']): Promise<IsErased | null> {
  const erases = await readErases(life, read);
  if (erases.length === 0) return null;
  const hasKey = erasedKeyCheck({ erases, topicId: life.topicId });
  return ({ event, offset }, partition) => event.type !== ERASED_EVENT && hasKey(keyOf(event), partition, offset);
}

async function readErases({ topic, topicId }: TopicLife, read: Znodes['read']): Promise<readonly Erase[]> {
  const jsonAt = async (page?: number) => jsonIn((await read(pathOf(topic, page)))?.data ?? null);
  const pages = Number((await jsonAt()) ?? 0);
  const erases: Erase[] = [];
  for (let page = 0; page < pages; page += 1)
    erases.push(...erasesIn(await jsonAt(page)).filter((one) => one.topicId === topicId));
  return erases;
}

function pathOf(topic: string, page?: number): string {
  return `${ERASED_PATH}/${topic}${page === undefined ? '' : `/${page}`}`;
}

export function erasedKeyCheck({ erases, topicId }: Omit<StoredErases, 'version'>) {
  const prefixLengths = [...new Set(erases.map(({ prefixLength }) => prefixLength))];
  const byHash = new Map<string, Erase[]>();
  /** Later events need no hash. */
  const lastEnds: number[] = [];
  for (const erase of erases) {
    for (const hash of erase.hashes) byHash.getOrInsert(hash, []).push(erase);
    for (const [partition, end] of erase.ends.entries()) lastEnds[partition] = Math.max(end, lastEnds[partition] ?? 0);
  }
  return (key: string | null, partition: number, offset: number): boolean => {
    const hasKey = (length: number | undefined) =>
      byHash
        .get(erasedKeyHash(topicId + key?.slice(0, length)))
        ?.some(({ prefixLength, ends }) => prefixLength === length && offset < (ends[partition] ?? 0));
    return key !== null && offset < (lastEnds[partition] ?? 0) && prefixLengths.some(hasKey);
  };
}

function erasesIn(page: unknown): readonly Erase[] {
  return Array.isArray(page) ? page : [];
}
