/**
 * Joins the single events that callers publish side by side, such as the starts of one `Promise.all`, into one publish (E375).
 *
 * Each event comes here complete: its call has copied and checked it, and has run the hooks in its own context. A group lasts for one
 * microtask, which every other publish waits too. So no call overtakes another, and a lone one is not held back.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { isRunCancel } from '../../../../core/events/envelope/run-cancel.ts';
import type { Topic } from './topic.ts';

const CALLS_MAX = 256;

interface WaitingPublish {
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

type Group = Map<CloudEvent, WaitingPublish>;

export class JoinedPublishes {
  readonly #open = new Map<Topic, Group>();
  readonly #signal: AbortSignal;
  readonly #check: () => void;

  /** @param check  throws if nothing may be published now */
  constructor(signal: AbortSignal, check: () => void) {
    this.#signal = signal;
    this.#check = check;
  }

  /** Call it for each publish. @returns null if the caller has to publish these itself, after an `await` */
  add(topic: Topic, events: readonly CloudEvent[]): Promise<void> | null {
    const event = events.length === 1 ? events[0] : undefined;
    // A full disk refuses other events, but a cancel may use its reserve.
    if (event !== undefined && topic.canJoin && !isRunCancel(event))
      return new Promise((resolve, reject) => this.#groupFor(topic, event).set(event, { resolve, reject }));
    // Later events would overtake these in an earlier group.
    this.#open.delete(topic);
    return null;
  }

  #groupFor(topic: Topic, event: CloudEvent): Group {
    const open = this.#open.get(topic);
    // A hook may return one object for several calls.
    if (open !== undefined && open.size < CALLS_MAX && !open.has(event)) return open;
    const group: Group = new Map();
    this.#open.set(topic, group);
    void Promise.resolve().then(() => this.#send(topic, group));
    return group;
  }

  #send(topic: Topic, group: Group): void {
    if (this.#open.get(topic) === group) this.#open.delete(topic);
    try {
      this.#check();
      if (group.size > 1 && this.#sendJoined(topic, group)) return;
      for (const [event, { resolve, reject }] of group) topic.publish([event], this.#signal).then(resolve, reject);
    } catch (error) {
      for (const { reject } of group.values()) reject(error);
    }
  }

  #sendJoined(topic: Topic, group: Group): boolean {
    return topic.publishJoined([...group.keys()], this.#signal, {
      onStored(events) {
        for (const event of events) group.get(event)?.resolve();
      },
      onFailed: (event, error) => group.get(event)?.reject(error),
    });
  }
}
