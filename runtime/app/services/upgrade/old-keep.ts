/**
 * The pipeline `<name>.handler`, in which release 0.1.2 stored the values of a stream's `keep`. Its catalog entry says that it has
 * not been converted yet. Until then, this process answers reads from its state topic, also while older workers still write there.
 */

import { hasKeep } from '../../../../core/compat/keep-names.ts';
import type { CatalogEntry } from '../../../../core/events/plan/catalog.ts';
import { handlerPipelineOf } from '../../../../core/events/plan/config-shape.ts';
import { KEPT_VIEW } from '../../../../core/events/results/kept-changes.ts';
import { stateTopicOf } from '../../../../core/events/topics/names.ts';
import { untilAborted } from '../../../kit/race-abort.ts';
import { sharedAbort, sharedSignal } from '../../../kit/shared-abort.ts';
import { KeyStates } from '../../../pipelines/base/state/key-states.ts';
import { PipelineStore } from '../../../pipelines/base/state/pipeline-store.ts';
import { StateTopic } from '../../../pipelines/base/state/state-topic.ts';
import { removePipelineStores } from '../../../pipelines/base/state/store-folders.ts';
import { ownTopic } from '../../../pipelines/lifecycle/services.ts';
import { CATALOG_PATH } from '../catalog/catalog-znodes.ts';
import type { StoredStream } from './conversion-step.ts';

/** Undefined if there is nothing to convert. A stream that has lost its `keep` leaves that pipeline behind, as any other. */
export function oldKeepEntryOf({ config, entries }: StoredStream): CatalogEntry | undefined {
  const name = handlerPipelineOf(config.storedName);
  return hasKeep(config) ? entries.find(({ storedName }) => storedName === name) : undefined;
}

/** The options for a store of keys outside any intake. */
export function storeOptionsOf(pipeline: string, { checked, services }: StoredStream) {
  const { storeDirectory: directory, sharing, topics, seams } = services;
  const own = ownTopic(checked, { name: stateTopicOf(pipeline), purpose: 'state' }, services);
  const topic = new StateTopic(own, services);
  return { pipeline, kind: 'durable', topic, directory, isShared: sharing !== null, topics, seams } as const;
}

export class OldKeepStore extends PipelineStore {
  readonly #stored: StoredStream;
  readonly #name: string;
  readonly #closed = sharedAbort();

  private constructor(stored: StoredStream, name: string) {
    super(storeOptionsOf(name, stored));
    this.#stored = stored;
    this.#name = name;
  }

  /** The stream's reads go to it until the stream has its sink. */
  static async open(stored: StoredStream): Promise<OldKeepStore> {
    const { config, services } = stored;
    const store = new OldKeepStore(stored, handlerPipelineOf(config.storedName));
    await store.topic.own.open();
    const known = services.keyStates.get(config.name);
    if (known === undefined) services.keyStates.set(config.name, new KeyStates(config.storedName, store, KEPT_VIEW));
    else known.attach(store, KEPT_VIEW);
    return store;
  }

  /** Another process may have converted it, and stored newer values since. A read that fails is repeated in the new store. */
  override async query<Result>(read: () => Result): Promise<Result> {
    const { znodes, services } = this.#stored;
    const result = await super.query(read);
    if (!this.isShared || (await znodes.read(`${CATALOG_PATH}/${this.#name}`)) !== null) return result;
    const over = sharedSignal(this.#closed.signal, services.draining);
    await untilAborted(over);
    throw over.reason;
  }

  /** @param fate  of its files on this machine */
  async close(fate: 'keep' | 'delete'): Promise<void> {
    const { storeDirectory, topics } = this.#stored.services;
    this.#closed.abort(new Error(`the store of pipeline ${this.#name} was closed`));
    await this.mirror.close();
    if (fate === 'keep') return;
    await topics.remove(this.topic.name);
    if (storeDirectory !== null) await removePipelineStores(storeDirectory, this.#name);
  }
}
