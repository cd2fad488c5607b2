/**
 * Remembers the last events of a key other than its starts, so that a repeat changes nothing (E338).
 *
 * Each event has a small entry, which overwrites that of the hundredth event before it. So a commit writes one id, and not the whole list.
 * The entries belong to the key, and outlast a run that a later start replaces.
 */

import { type CloudEvent, emitIdOf } from '../../../core/hooks/index.ts';
import { hasOtherDigest } from '../../compat/runs/old-records.ts';
import { isCommand } from '../../runs/commands.ts';
import { dataDigestOf, digestOf, IDS_MAX } from '../../runs/ids.ts';

export const KNOWN_EVENT_PREFIX = 'id/';
const DEAD_PREFIX = 'dead/';
const REDRIVE_SUFFIX = /~r\d+$/;

export type KnownEvent = readonly [number: number, identity: string, digest: string, ofBytes?: string];

export class KnownEvents {
  /** By the name of the entry. */
  readonly #entries = new Map<string, KnownEvent>();
  #nextNumber = 0;

  load(name: string, known: KnownEvent): void {
    const [number] = known;
    this.#entries.set(name, known);
    this.#nextNumber = Math.max(this.#nextNumber, number + 1);
  }

  compare(event: CloudEvent, topic: string): 'new' | 'repeat' | 'other data' {
    if (this.#entries.size === 0 || !countsOnce(event)) return 'new';
    const identity = identityOf(event);
    const asDead = event.redriveof === undefined ? DEAD_PREFIX + identity : null;
    const earlier = [...this.#entries.values()].filter((known) => known[1] === identity || known[1] === asDead);
    if (earlier.length === 0) return 'new';
    const [ofData, ofBytes] = digestsOf(event);
    if (earlier.some(([, , data, bytes]) => data === ofData && !hasOtherDigest(bytes, ofBytes))) return 'repeat';
    return isEmitted(event, topic) ? 'new' : 'other data';
  }

  /** @returns the entry to store, if there is anything new to remember */
  add(event: CloudEvent, topic: string): readonly [name: string, KnownEvent] | undefined {
    if (!countsOnce(event) || this.compare(event, topic) !== 'new') return undefined;
    const name = KNOWN_EVENT_PREFIX + (this.#nextNumber % IDS_MAX);
    const known: KnownEvent = [this.#nextNumber, identityOf(event), ...digestsOf(event)];
    this.load(name, known);
    return [name, known];
  }

  /** An accepted event has become a dead letter. Its redrive counts, and a repeat still does not. @returns the entry to store */
  noteDeadLetter(event: CloudEvent): readonly [name: string, KnownEvent] | undefined {
    const identity = identityOf(event);
    const found = [...this.#entries].find(([, known]) => known[1] === identity);
    if (found === undefined) return undefined;
    const [name, [number, , ...digests]] = found;
    const known: KnownEvent = [number, DEAD_PREFIX + identity, ...digests];
    this.load(name, known);
    return [name, known];
  }
}

/** A command needs its reply each time. A parent sends its call, or that call's cancel, again only to have it handled again. */
function countsOnce(event: CloudEvent): boolean {
  return !isCommand(event) && event.workflowcall === undefined && event.withdraws === undefined;
}

function digestsOf({ data, data_base64: bytes }: CloudEvent): readonly [ofData: string, ofBytes?: string] {
  return bytes === undefined ? [dataDigestOf(data)] : [dataDigestOf(data), dataDigestOf(bytes)];
}

/** A handler that copies an event keeps its id without meaning to. core/events/envelope/shared-ids.ts explains the attributes. */
function isEmitted(event: CloudEvent, topic: string): boolean {
  return (event.emittedby ?? event.emitid ?? emitIdOf(event, topic)) !== null;
}

function identityOf({ type, source, id, redriveof, eventpart }: CloudEvent): string {
  // An event that has failed is not remembered. So its redrive counts, unless a repeat has taken effect meanwhile.
  const firstId = redriveof === undefined ? id : id.replace(REDRIVE_SUFFIX, '');
  return eventpart === undefined ? digestOf(type, source, firstId) : digestOf(type, source, firstId, eventpart);
}
