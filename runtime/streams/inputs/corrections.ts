/**
 * What has happened to a stream's events since they were stored, and must hold whenever it reads them: erases of keys that a step can
 * make (E972), and edits of dead letters (E973). They are in znodes, because a reprocess empties the state topic.
 *
 *     /threadkeeper/pipelines/<name>/<list>           how many pages follow
 *     /threadkeeper/pipelines/<name>/<list>/<page>    some of its entries
 *
 * Bound: an entry stays until retention has removed its events, and a later one takes its room.
 */

import type { DeadLetter } from '../../../core/events/contracts.ts';
import { type CloudEvent, keyOf } from '../../../core/events/envelope/envelope.ts';
import type { KeySelection } from '../../../core/events/envelope/key-selection.ts';
import { ErasedKeys, type StreamErase } from '../../../core/events/erase/erased-keys.ts';
import { usesOtherKeys } from '../../../core/events/erase/other-keys.ts';
import type { InputPosition } from '../../../core/events/groups/merge-position.ts';
import { inputsOf } from '../../../core/events/plan/config-shape.ts';
import { isMergedStream } from '../../../core/events/plan/outline.ts';
import { type EventEdit, EventEdits, editOf } from '../../../core/events/results/event-edits.ts';
import type { StepContext } from '../../../core/hooks/steps.ts';
import { erasedKeyHash } from '../../events/shared/erased-key-hash.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { jsonIn, updateJson, type Znodes } from '../../events/shared/znodes.ts';
import { retry } from '../../kit/retry.ts';
import type { CheckedPipeline } from '../../pipelines/base/config/check-pipelines.ts';
import { isBuiltInOperator } from '../../pipelines/base/config/compiled-operators.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { PipelineStore } from '../../pipelines/base/state/pipeline-store.ts';
import type { Topics } from '../../pipelines/base/topics/topics.ts';
import type { Intake } from '../../pipelines/event-path/intake/intake.ts';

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

const CURRENT = new WeakMap<PipelineStore, CurrentCorrections>();

/** An operator of yours may make any key. */
export function hasCorrections({ config, operators }: CheckedPipeline): boolean {
  return usesOtherKeys(config) || operators.some((one) => one.recipe.backfill !== undefined || !isBuiltInOperator(one));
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

  /** For running steps. Only a reprocess meets an edited event again, and it has a store of its own. */
  async follow(store: PipelineStore, round: string | undefined): Promise<CurrentCorrections> {
    const stored = round === undefined ? { erases: await this.#erases.read(), edits: [] } : await this.read();
    return CURRENT.getOrInsertComputed(store, () => new CurrentCorrections(stored, this.#config.storedName));
  }

  /** Each process tells its own steps, and the leader of the erase stores it. */
  async onErase(
    keys: KeySelection,
    { intake, isLeader }: { readonly intake: Intake | null; readonly isLeader: boolean },
  ): Promise<void> {
    const isErased = (key: string | null): boolean => key !== null && keys.has(key);
    const isOfKeys = ({ key, event }: EventEdit): boolean => isErased(key) || isErased(keyOf(event));
    const { ends, hasEventsBelow } = await this.#inputs();
    const isNeeded = (erase: Pick<StreamErase, 'ends'>): boolean => erase.ends.some(hasEventsBelow);
    const erases = isNeeded({ ends }) ? this.#erasesOf(keys, ends) : [];
    // A topic in memory ends with this process, and so does its erase.
    const inMemory = ends.length === 0 && intake !== null ? this.#erasesOf(keys, await endsInMemory(intake)) : [];
    const current = intake && CURRENT.get(intake.store);
    current?.set({
      erases: [...current.stored.erases.filter(isNeeded), ...erases, ...inMemory],
      edits: current.stored.edits.filter((edit) => !isOfKeys(edit)),
    });
    if (!isLeader) return;
    await this.#edits.remove(isOfKeys);
    for (const erase of erases) await this.#erases.add(erase, isNeeded);
  }

  #erasesOf(keys: KeySelection, ends: readonly InputPosition[]): readonly StreamErase[] {
    const erase = { atMs: Math.ceil(this.#services.seams.clock.now()), ends, prefixLength: keys.prefix?.length };
    const all = (keys.prefix === null ? [...keys.listed] : [keys.prefix]).map(digestsFor(this.#config.storedName));
    return Array.from({ length: Math.ceil(all.length / DIGESTS_PER_ERASE) }, (_, at) => ({
      ...erase,
      digests: all.slice(at * DIGESTS_PER_ERASE, (at + 1) * DIGESTS_PER_ERASE),
    }));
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
    const names = isMergedStream(this.#config) ? inputsOf(this.#config) : [this.#config.topic];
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

/** Its subscription need not name the topic's id, so the empty one stands for any. */
async function endsInMemory({ subscription, topic, partitions }: Intake): Promise<readonly InputPosition[]> {
  if (!subscription.hasOffsets) return [];
  const offsets: number[] = [];
  for (const partition of partitions) offsets[partition] = (await subscription.offsetsOf(partition)).end;
  return [{ topic: topic.name, topicId: '', offsets }];
}

/** What running steps go by. */
export class CurrentCorrections {
  stored!: StoredCorrections;
  readonly listeners = new Set<() => void>();
  readonly erasedKeys: ErasedKeys;
  #edits!: EventEdits;

  constructor(stored: StoredCorrections, storedName: string) {
    this.erasedKeys = new ErasedKeys(digestsFor(storedName));
    this.set(stored);
  }

  set(stored: StoredCorrections): void {
    const { erases, edits } = stored;
    this.stored = stored;
    this.erasedKeys.set(erases);
    this.#edits = new EventEdits(edits);
    for (const listener of this.listeners) listener();
  }

  /** An erase adds no edit, so a stream without any need not ask for each event. */
  context(): Pick<StepContext, 'edits' | 'erasedKeys'> {
    const edits: StepContext['edits'] = {
      has: (id) => this.#edits.has(id),
      find: (stored, topic) => this.#edits.find(stored, topic),
    };
    return { erasedKeys: this.erasedKeys, ...(this.stored.edits.length > 0 && { edits }) };
  }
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
