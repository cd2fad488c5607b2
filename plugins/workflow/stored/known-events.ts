/**
 * Remembers the last events of a key other than its starts, so that a repeat changes nothing (E338).
 *
 * Each event has a small entry, which overwrites that of the hundredth event before it. So a commit writes one id, and not the whole list.
 * The entries belong to the key, and outlast a run that a later start replaces.
 */

import type { CloudEvent } from '../../../core/hooks/index.ts';
import { isCommand } from '../../runs/commands.ts';
import { dataDigestOf, digestOf, IDS_MAX } from '../../runs/ids.ts';

export const KNOWN_EVENT_PREFIX = 'id/';
const REDRIVE_SUFFIX = /~r\d+$/;

export type KnownEvent = readonly [number: number, identity: string, digest: string];

export class KnownEvents {
  /** By the name of the entry. */
  readonly #entries = new Map<string, KnownEvent>();
  #nextNumber = 0;

  load(name: string, known: KnownEvent): void {
    const [number] = known;
    this.#entries.set(name, known);
    this.#nextNumber = Math.max(this.#nextNumber, number + 1);
  }

  compare(event: CloudEvent): 'new' | 'repeat' | 'other data' {
    if (this.#entries.size === 0 || !countsOnce(event)) return 'new';
    const identity = identityOf(event);
    for (const [, known, digest] of this.#entries.values()) {
      if (known === identity) return digest === dataDigestOf(event.data) ? 'repeat' : 'other data';
    }
    return 'new';
  }

  /** @returns the entry to store, if there is anything new to remember */
  add(event: CloudEvent): readonly [name: string, KnownEvent] | undefined {
    if (!countsOnce(event) || this.compare(event) !== 'new') return undefined;
    const name = KNOWN_EVENT_PREFIX + (this.#nextNumber % IDS_MAX);
    const known: KnownEvent = [this.#nextNumber, identityOf(event), dataDigestOf(event.data)];
    this.load(name, known);
    return [name, known];
  }
}

/** A command needs its reply each time. A parent sends its call, or that call's cancel, again only to have it handled again. */
function countsOnce(event: CloudEvent): boolean {
  return !isCommand(event) && event.workflowcall === undefined && event.withdraws === undefined;
}

function identityOf({ type, source, id, redriveof }: CloudEvent): string {
  // A dead letter is not remembered. So its redrive counts, unless a repeat has taken effect meanwhile.
  const firstId = redriveof === undefined ? id : id.replace(REDRIVE_SUFFIX, '');
  return digestOf(type, source, firstId);
}
