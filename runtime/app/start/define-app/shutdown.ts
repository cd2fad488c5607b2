/**
 * Tells when an app has nothing left to do for a host that is shutting down. The host may never call `app.stop()`, and the runtime's
 * threads and its plugins' connections would keep the process alive. So an idle runtime stops, and a later call starts it again.
 *
 * The host's open HTTP requests are a hint that more calls will come. Without it, those calls wait for a start.
 */

import { ServerResponse } from 'node:http';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { activeHandles } from '../../../kit/own-handles.ts';
import type { PipelineStatus } from '../../../pipelines/base/pipeline-status.ts';
import type { JoinedRuntime } from '../join/joined-runtime.ts';

/** What might go on forever counts for this long after the signal: a new subscription, and the requests of a port that is still open. */
const PATIENCE_MS = 30_000;
/** A caller that has read the progress of work within this time may be polling. */
const POLLING_MS = 1000;

/** Whether work runs, is due or waits for a retry. Delays, timers and pauses may last for days, so they don't count. */
export function hasWork({ owned, consumers }: JoinedRuntime): boolean {
  return consumers.areBusy() || owned?.pipelines.status().pipelines.some(isAtWork) === true;
}

export function isAwaited({ link, coordination, feeds }: JoinedRuntime, sinceMs: number): boolean {
  return link.pending > 0 || coordination.waitsForLock || [...feeds].some(({ openedMs }) => openedMs >= sinceMs);
}

/** The inputs of a merge keep their events, and it may wait for another pipeline for days. So they don't count. */
function isAtWork({ state, work: all, signs, retrying, tasks }: PipelineStatus): boolean {
  const work = signs?.merge?.otherWork ?? all;
  if (work.running > 0) return true;
  return state !== 'paused' && !tasks?.isPaused && work.waiting + retrying + (tasks?.waiting ?? 0) > 0;
}

export class Shutdown {
  readonly #signalledMs = monotonicMs();
  /** Whether all work continues, also if no caller waits for it. */
  readonly finishesWork: boolean;
  /** Whether a stop during the shutdown loses data that is only in memory. */
  isVolatile = false;
  /** What the last stop of an idle runtime has returned. */
  rested: boolean | null = null;
  calledMs = 0;
  /** Whether the host has open HTTP requests. */
  readonly hasRequests: () => boolean;

  /** @param hasRequests  for a host whose servers are on another thread */
  constructor(finishesWork: boolean, hasRequests?: () => boolean) {
    this.finishesWork = finishesWork;
    this.hasRequests = hasRequests ?? (() => this.#hasRequestsHere());
  }

  /** Whether a call, or an observer of a key's state, waits for the runtime. */
  hasCallers({ link, feeds }: JoinedRuntime): boolean {
    if (link.pending > 0) return true;
    return (
      this.#isPatient &&
      [...feeds].some((feed) => ['stateChanges', 'stateUpdates', 'peeks'].includes(feed.name) && this.#isNew(feed))
    );
  }

  /** Whether the host may be waiting for work by observing or polling. */
  hasReaders({ feeds, polledMs }: JoinedRuntime): boolean {
    if (polledMs > Math.max(this.#signalledMs, monotonicMs() - POLLING_MS)) return true;
    return [...feeds].some((feed) => this.#isNew(feed)) || (feeds.size > 0 && this.hasRequests());
  }

  /** A response that has begun does not count: it may be a stream that ends only with the runtime. */
  #hasRequestsHere(): boolean {
    return activeHandles().some((handle) => {
      const { _httpMessage: response, server } = propertiesOf(handle);
      if (!(response instanceof ServerResponse) || response.headersSent) return false;
      const isOurs = response.req.url?.startsWith('/api/runtime.') === true;
      return !isOurs && (this.#isPatient || propertiesOf(server).listening === false);
    });
  }

  get #isPatient(): boolean {
    return monotonicMs() - this.#signalledMs < PATIENCE_MS;
  }

  #isNew({ openedMs }: { readonly openedMs: number }): boolean {
    return openedMs >= this.#signalledMs;
  }
}
