/**
 * A read-only store of keys for a pipeline that another pool runs (E204). Requests between keys read it as they read the stores of
 * this process's pipelines. It joins no group, and costs only a watch until that pipeline has created its state topic.
 */

import { stateTopicOf } from '../../../core/events/topics/names.ts';
import type { WatchZnode } from '../../../core/hooks/tree-access.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import { HandlerWatches } from '../base/handler/watches.ts';
import { PipelineStore } from '../base/state/pipeline-store.ts';
import { StateTopic } from '../base/state/state-topic.ts';
import { OwnTopic, ownTopicPath } from '../base/topics/own-topic.ts';
import type { Topic } from '../base/topics/topic.ts';
import type { RequestPeer } from '../tasks/requests/request-peers.ts';
import { StoredReplies } from '../tasks/requests/stored-replies.ts';
import type { KeyServices } from './make-keys.ts';
import type { RequestServices } from './make-requests.ts';

interface MirroredPeerOptions {
  /** Its stored name. */
  readonly pipeline: string;
  readonly openTopic: (name: string) => Promise<Topic>;
  readonly watch: WatchZnode;
  /** `events forget` is about to delete its state topic. */
  readonly onForgotten: () => void;
}

export class MirroredPeer implements Pick<RequestPeer, 'intake' | 'replies' | 'requests'> {
  readonly intake: RequestPeer['intake'];
  readonly replies: RequestPeer['replies'];
  readonly requests = null;
  readonly #closing = sharedAbort();
  readonly #watches: HandlerWatches;

  constructor(
    { pipeline, openTopic, watch, onForgotten }: MirroredPeerOptions,
    services: KeyServices & RequestServices,
  ) {
    const { znodes, topics, seams, storeDirectory: directory } = services;
    const { signal } = this.#closing;
    const name = stateTopicOf(pipeline);
    const own = new OwnTopic({
      name,
      open: () => openTopic(name),
      isOnBroker: async () => false,
      znodes,
      seams,
      signal,
    });
    const topic = new StateTopic(own, services);
    const store = new PipelineStore({ pipeline, kind: 'durable', topic, directory, isShared: true, topics, seams });
    this.intake = { store, pipeline };
    const replies = this.#readReplies(services);
    // Following would create the topic, so the watch decides when that begins.
    this.replies = { replyTo: (address) => replies.replyTo(address), sweep: () => replies.sweep(), follow() {} };
    this.#watches = new HandlerWatches(watch, seams);
    let hasExisted = false;
    this.#watches.watch(ownTopicPath(name)).subscribe(({ type }) => {
      hasExisted ||= type === 'present';
      if (type === 'present') replies.follow();
      else if (type === 'absent' && hasExisted) onForgotten();
    });
  }

  /** Never rejects. */
  close(): Promise<void> {
    this.#closing.abort(new Error(`the store of pipeline ${this.intake.pipeline} was closed`));
    this.#watches.close();
    return this.intake.store.mirror.close();
  }

  /** It offers the replies to the callers in this process. Without a partition, it removes none. */
  #readReplies({ requests, seams }: RequestServices): StoredReplies {
    return new StoredReplies({
      intake: { ...this.intake, partitionOf: () => null },
      peers: { all: () => requests.sinks(), isKnown: async () => true, otherPools: null },
      commits: { add: () => invariant(false, "E204: a process never writes to the store of another pool's pipeline") },
      isPaused: () => false,
      seams,
      signal: this.#closing.signal,
      onChange() {},
    });
  }
}
