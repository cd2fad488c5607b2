/**
 * A topic's folder is named after the topic. On a disk that ignores case, `sendEmail` and `sendemail` would share a folder, so we
 * refuse the second topic.
 */

import { TOPICS_PATH } from '../../../../core/events/topics/names.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';

export class CaseGuard {
  readonly #znodes: Pick<EventZnodes, 'children'>;
  /** Topics that are being opened, and may have no znode yet. */
  readonly #opening = new Set<string>();

  constructor(znodes: Pick<EventZnodes, 'children'>) {
    this.#znodes = znodes;
  }

  /** @param open  creates the topic if it is missing @throws RangeError if it is new, and another topic has its folder */
  async admit<Opened>(name: string, open: () => Promise<Opened>): Promise<Opened> {
    const earlier = [...this.#opening];
    this.#opening.add(name);
    try {
      const stored = await this.#znodes.children(TOPICS_PATH);
      const twin = [...stored, ...earlier].find((other) => other.toLowerCase() === name.toLowerCase());
      if (twin === undefined || stored.includes(name)) return await open();
      throw new RangeError(
        `topics ${twin} and ${name} would share a folder, because the data directory's disk ignores case: rename one of them`,
      );
    } finally {
      this.#opening.delete(name);
    }
  }
}
