/**
 * What has happened to a stream's events since they were stored, and must hold when a backfill or a reprocess reads them again: erases of
 * keys that a step can make (E972), and edits of dead letters (E973). They are in znodes, because a reprocess empties the state topic.
 *
 *     /threadkeeper/pipelines/<name>/<list>           how many pages follow
 *     /threadkeeper/pipelines/<name>/<list>/<page>    some of its entries
 *
 * Bound: an entry stays until retention has removed its events, and a later one takes its room.
 */

import type { DeadLetter } from '../../../core/events/contracts.ts';
import { type CloudEvent, keyOf } from '../../../core/events/envelope/envelope.ts';
import type { KeySelection } from '../../../core/events/envelope/key-selection.ts';
import { erasedKeyCheckOf, type StreamErase } from '../../../core/events/erase/erased-keys.ts';
import type { InputPosition } from '../../../core/events/groups/merge-position.ts';
import { inputsOf } from '../../../core/events/plan/config-shape.ts';
import { isMergedDefinition } from '../../../core/events/plan/outline.ts';
import { type EventEdit, EventEdits, editOf } from '../../../core/events/results/event-edits.ts';
import type { StepContext } from '../../../core/hooks/steps.ts';
import { erasedKeyHash } from '../../events/shared/erased-key-hash.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { jsonIn, updateJson, type Znodes } from '../../events/shared/znodes.ts';
import { retry } from '../../kit/retry.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { Topics } from '../../pipelines/base/topics/topics.ts';

const DIGESTS_PER_ERASE = 2000;
const PAGE_CHARS_MAX = 200_000;

interface Services {
  readonly topics: Topics;
  readonly znodes: Znodes;
  readonly seams: Seams;
  readonly closing: AbortSignal;
}

/** As plain data, for a worker thread. */
export interface StoredCorrections {
  readonly erases: readonly StreamErase[];
  readonly edits: readonly EventEdit[];
}

export class Corrections {
  readonly #config: PipelineConfig;
  readonly #services: Services;
  readonly #erases: Pages<StreamErase>;
  readonly #edits: Pages<EventEdit>;

  constructor(config: PipelineConfig, services: Services) {
    this.#config = config;
    this.#services = services;
    this.#erases = new Pages(`/threadkeeper/pipelines/${config.storedName}/erased-keys`, services);
    this.#edits = new Pages(`/threadkeeper/pipelines/${config.storedName}/edits`, services);
  }

  async read(): Promise<StoredCorrections> {
    const [erases, edits] = await Promise.all([this.#erases.read(), this.#edits.read()]);
    return { erases, edits };
  }

  async onErase(keys: KeySelection): Promise<void> {
    const isErased = (key: string | null): boolean => key !== null && keys.has(key);
    await this.#edits.remove(({ key, event }) => isErased(key) || isErased(keyOf(event)));
    const { ends, hasEventsBelow } = await this.#inputs();
    const isNeeded = (erase: Pick<StreamErase, 'ends'>): boolean => erase.ends.some(hasEventsBelow);
    if (!isNeeded({ ends })) return;
    const erase = { atMs: Math.ceil(this.#services.seams.clock.now()), ends, prefixLength: keys.prefix?.length };
    const all = (keys.prefix === null ? [...keys.listed] : [keys.prefix]).map(digestsFor(this.#config.storedName));
    for (let at = 0; at < all.length; at += DIGESTS_PER_ERASE)
      await this.#erases.add({ ...erase, digests: all.slice(at, at + DIGESTS_PER_ERASE) }, isNeeded);
  }

  /** Call it before the edited event is sent. @returns a function that takes it back */
  async onEdit(letter: DeadLetter, edited: CloudEvent): Promise<() => Promise<void>> {
    const { ends, hasEventsBelow } = await this.#inputs();
    const edit = editOf(letter, edited, ends);
    if (edit === null) return async () => {};
    await this.#edits.add(edit, ({ end }) => hasEventsBelow(end));
    return () => this.#edits.remove(({ event }) => event.id === edited.id && event.source === edited.source);
  }

  async #inputs() {
    const { topics, closing } = this.#services;
    const names = isMergedDefinition(this.#config) ? inputsOf(this.#config) : [this.#config.topic];
    const [ends, starts] = [[] as InputPosition[], new Map<string, readonly number[]>()];
    for (const topic of names) {
      const { bounds, rewind } = topics.get(topic)?.propagator ?? {};
      if (bounds === undefined || rewind === undefined) continue;
      const { topicId, ends: offsets } = await bounds.extent(closing);
      ends.push({ topic, topicId, offsets });
      starts.set(topicId, await rewind.offsetsAt('start', closing));
    }
    // A moved topic has another id, and may still have them.
    const hasEventsBelow = ({ topicId, offsets }: InputPosition): boolean =>
      offsets.some((end, partition) => end > (starts.get(topicId)?.[partition] ?? 0));
    return { ends, hasEventsBelow };
  }
}

/** For the steps of the stream with this stored name. */
export function contextWith(
  { erases, edits }: StoredCorrections,
  name: string,
): Pick<StepContext, 'isErasedKey' | 'edits'> {
  return {
    ...(erases.length > 0 && { isErasedKey: erasedKeyCheckOf(erases, digestsFor(name)) }),
    ...(edits.length > 0 && { edits: new EventEdits(edits) }),
  };
}

function digestsFor(storedName: string): (key: string) => string {
  return (key) => erasedKeyHash(`${storedName}/${key}`);
}

/** A list that may be too long for one znode. */
class Pages<Entry> {
  readonly #path: string;
  readonly #services: Services;

  constructor(path: string, services: Services) {
    this.#path = path;
    this.#services = services;
  }

  async read(): Promise<readonly Entry[]> {
    return (await this.#pages()).flat();
  }

  async add(entry: Entry, isNeeded: (entry: Entry) => boolean): Promise<void> {
    const pages = [...(await this.#pages()), []];
    const roomMax = Math.max(2, PAGE_CHARS_MAX - JSON.stringify(entry).length);
    const at = pages.findIndex((page) => JSON.stringify(page.filter(isNeeded)).length <= roomMax);
    await this.#update(this.#path, (count) => Math.max(Number(count ?? 0), at + 1));
    await this.#update(`${this.#path}/${at}`, (page) => [...entriesIn<Entry>(page).filter(isNeeded), entry]);
  }

  async remove(matches: (entry: Entry) => boolean): Promise<void> {
    const others = (page: unknown) => entriesIn<Entry>(page).filter((entry) => !matches(entry));
    for (const [at, page] of (await this.#pages()).entries())
      if (page.some(matches)) await this.#update(`${this.#path}/${at}`, others);
  }

  async #pages(): Promise<readonly (readonly Entry[])[]> {
    const { znodes, seams: time, closing: signal } = this.#services;
    const read = async (path: string) => jsonIn((await retry(() => znodes.read(path), { time, signal }))?.data ?? null);
    const length = Number((await read(this.#path)) ?? 0);
    return await Array.fromAsync({ length }, async (_, at) => entriesIn<Entry>(await read(`${this.#path}/${at}`)));
  }

  #update(path: string, change: (value: unknown) => unknown): Promise<void> {
    const { znodes, seams: time, closing: signal } = this.#services;
    return updateJson({ znodes, path, time, signal }, change);
  }
}

function entriesIn<Entry>(page: unknown): readonly Entry[] {
  return Array.isArray(page) ? page : [];
}
