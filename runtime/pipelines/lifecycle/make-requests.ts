/** Connects a sink to requests: the replies that it gives, and the pipelines that its tasks call. */

import type { CheckedPipeline } from '../base/config/check-pipelines.ts';
import type { Topic } from '../base/topics/topic.ts';
import type { Replies } from '../event-path/commit/committer.ts';
import { type Requests, replyTopicFor } from '../sink/requests.ts';
import type { RequestPeers } from '../tasks/requests/request-peers.ts';
import type { BaseServices } from './services.ts';

export interface RequestServices extends BaseServices {
  readonly requests: Requests;
  readonly redriveRequests: RequestPeers['redrive'];
  readonly otherPools: RequestPeers['otherPools'];
}

export function peersOf({ requests, redriveRequests, otherPools, znodes, watch }: RequestServices): RequestPeers {
  return {
    all: () => requests.sinks(),
    stagesOf: (pipeline) => requests.sinksOf(pipeline).map(({ intake }) => intake),
    replierOf: (topic, wanted) => requests.replierForTask(topic, wanted),
    redrive: redriveRequests,
    isKnown: async (pipeline) => (await znodes.read(`/threadkeeper/pipelines/${pipeline}`)) !== null,
    watch,
    otherPools,
  };
}

export function repliesOf(
  checked: CheckedPipeline,
  { canPrepare }: Topic,
  { requests, seams, closing }: RequestServices,
): Replies {
  const name = replyTopicFor(checked);
  let hasWarned = false;
  const open = async (): Promise<Topic | null> => {
    try {
      const topic = canPrepare ? await requests.topicOf(checked) : null;
      return topic?.canPrepare === true ? topic : null;
    } catch (error) {
      // Otherwise one request would stop the pipeline.
      if (!hasWarned && !closing.aborted)
        seams.log.warn(`replies reach only this process, because topic ${name} cannot be created: ${String(error)}`);
      hasWarned = true;
      return null;
    }
  };
  return {
    topic: name,
    dedupeMs: () => requests.dedupeMsOf(name),
    needsTopic: (reply) => requests.needsTopic(reply),
    open,
    deliver: (reply) => requests.deliver(reply),
    onErased: (keys) => requests.onErased(name, keys),
  };
}
