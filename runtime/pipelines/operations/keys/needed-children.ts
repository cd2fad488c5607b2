/** Finds the ended runs that `remove` has to spare, because an open parent has yet to hear of them, or may ask them again (E446). */

import type { RunOrigin } from '../../../../core/events/entries/run-kind.ts';
import { committedKey } from '../../../../core/events/entries/viewed-key.ts';
import { peersOf } from '../../lifecycle/make-requests.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';

const PARENTS_MAX = 100;

type Parent = NonNullable<RunOrigin['parent']>;

/** It remembers what it has read of a parent, which may have thousands of children. So use it for one call only. */
export class NeededChildren {
  readonly #running: RunningPipelines;
  readonly #byParent = new Map<string, Promise<ReadonlySet<string> | 'all'>>();

  constructor(running: RunningPipelines) {
    this.#running = running;
  }

  async has(key: string, parent: Parent | undefined): Promise<boolean> {
    if (parent === undefined) return false;
    const id = `${parent.pipeline}/${parent.key}`;
    const reading = this.#byParent.get(id) ?? this.#read(parent);
    if (this.#byParent.size === PARENTS_MAX) this.#byParent.clear();
    this.#byParent.set(id, reading);
    const needed = await reading;
    return needed === 'all' || needed.has(key);
  }

  async #read({ pipeline, key }: Parent): Promise<ReadonlySet<string> | 'all'> {
    const { services } = this.#running;
    const states = services.keyStates.values().find(({ storedName }) => storedName === pipeline);
    if (states === undefined) {
      if (!(await peersOf(services).isKnown(pipeline))) return new Set();
      const needed = await services.otherPools?.childrenNeededBy(pipeline, key);
      // A workflow that a deploy has left out may come back with its open runs.
      return needed === undefined ? 'all' : new Set(needed);
    }
    return new Set(
      await states.query((records) => states.view?.runs?.expiry.childrenNeededBy(committedKey(records, key))),
    );
  }
}
